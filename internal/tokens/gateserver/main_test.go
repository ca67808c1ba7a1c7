//go:build linux

package gateserver

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.Waiting(4) // for the kernel's TCP timers
	os.Exit(m.Run())
}
