//go:build linux || darwin

package node

import (
	"os"
	"strings"
	"testing"
)

// Without the check, this test binary would start itself over and over.
func TestStartFailsInAProcessNamedCpctl(t *testing.T) {
	defer func(name string) { os.Args[0] = name }(os.Args[0])
	os.Args[0] = "/tmp/cpctl-1/cpctl"
	if _, err := Start(); err == nil || !strings.Contains(err.Error(), "node.Main") {
		t.Errorf("Start = %v, want an error that names node.Main", err)
	}
}

func TestMain(m *testing.M) {
	Main()
	os.Exit(m.Run())
}
