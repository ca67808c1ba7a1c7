// Package clitest runs cpctl command lines against a fake cluster. Only tests import it.
//
// Start reading at [World]: a test creates one with [NewWorld], sets the responses of its
// [Fake], runs a command line with [World.Run], and checks the [Result]. The test package
// must call [Main] from its TestMain.
package clitest

import (
	"context"
	"os"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/test/support/long"
)

// RunFunc runs one command line and returns its exit code.
type RunFunc func(ctx context.Context, env *cli.Env, args []string) int

// run is the entry point that [Main] was given.
var run RunFunc

// Main runs the tests of a package and exits. Pass cmd.Run as entry, from an external test
// package. Importing package cmd here would create an import cycle for tests that are inside
// the package of their command.
func Main(m *testing.M, entry RunFunc) {
	run = entry
	long.TempInMemory()
	long.CollectLessOften()
	os.Exit(m.Run())
}
