//go:build linux

// Package cli_test runs end-to-end tests of the command line. Each script in
// testdata is a test, and its first comment states the behavior that it checks. Nodes
// are real processes with real sockets and files; nothing is mocked.
//
// The scripts use testscript (see its documentation for exec, stdout, cmp and so on),
// plus the custom commands in the commands map. Performance and concurrent writers are
// tested elsewhere.
package cli_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/internal/base/ctrlc"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

var update = flag.Bool("update", false, "rewrite the sections that scripts compare with")

func TestMain(m *testing.M) {
	long.TempInMemory()
	flag.Set("test.parallel", "8") // scripts mostly wait for elections; -parallel overrides this
	testscript.Main(m, map[string]func(){
		"cpctl": func() {
			dropUnsetVariables()
			ctrlc.Exit(cmd.Main(cmd.System(), os.Args[1:]))
		},
		"cpctl-host": func() { os.Exit(cmd.Main(cmd.System(), os.Args[1:])) }, // another program with cpctl's commands
	})
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata", Setup: setup, Cmds: commands, UpdateScripts: *update,
		RequireExplicitExec: true, RequireUniqueNames: true, WorkdirRoot: tempdir.Short(t), Condition: condition,
	})
}

// condition implements the [long] script condition, which is true in a long test run.
func condition(name string) (bool, error) {
	if name != "long" {
		return false, fmt.Errorf("unknown condition %q", name)
	}
	return long.Run(), nil
}

// setup gives a script a plain shell environment, with n1 as the local node. Data
// directories are relative, to keep socket paths within the 108-byte limit.
func setup(e *testscript.Env) error {
	e.Setenv("HOME", e.WorkDir)
	e.Setenv("CPCTL_DATA_DIR", "n1")
	e.Setenv("CPCTL_TIMEOUT", "60s") // only a failing command retries this long
	if os.Getenv("GORACE") == "" {
		e.Setenv("GORACE", "atexit_sleep_ms=0") // otherwise -race adds a second to every command
	}
	e.Values[fleetKey{}] = newFleet(e)
	return nil
}

// commands are the custom script commands.
var commands = map[string]func(*testscript.TestScript, bool, []string){
	"node":        runNode,
	"status":      status,
	"refused":     refused,
	"interrupted": interrupted,
	"follows":     follows,
	"edit":        edit,
	"closedpipe":  closedPipe,
	"terminal":    terminal,
	"json":        jsonValue,
	"capture":     capture,
	"match":       match,
	"scrub":       scrub,
	"files":       listFiles,
	"resum":       resum,
	"same":        same,
	"modes":       modes,
	"nowhere":     nowhere,
	"archive":     archive,
	"helps":       helps,
	"completes":   completes,
	"voters":      voters,
	"examples":    examples,
	"unset":       unset,
}

// unsetValue marks a variable that cpctl must not see. A script cannot remove a variable, and cpctl stops at an
// empty one that selects the cluster.
const unsetValue = "<unset>"

// unset implements "unset NAME...".
func unset(ts *testscript.TestScript, _ bool, names []string) {
	for _, name := range names {
		ts.Setenv(name, unsetValue)
	}
}

func dropUnsetVariables() {
	for _, entry := range os.Environ() {
		if name, found := strings.CutSuffix(entry, "="+unsetValue); found {
			os.Unsetenv(name)
		}
	}
}
