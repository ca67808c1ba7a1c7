package node

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node"
)

func TestUnknownVariablesDoNotStopANode(t *testing.T) {
	t.Setenv("CPCTL_JOIN_ADDR", "10.0.0.1:7700")
	var log bytes.Buffer
	env := &cli.Env{Err: &log}
	env.AddFlags(pflag.NewFlagSet("", pflag.ContinueOnError))
	env.Flags.DataDir = t.TempDir()

	f := Options{Config: node.Config{MaxLevel: 1}, LogLevel: "info", LogFormat: "text"}
	if _, err := f.nodeConfig(t.Context(), env); err != nil {
		t.Errorf("nodeConfig() = %v, want no error", err)
	}
	if want := "CPCTL_JOIN_ADDR (did you mean CPCTL_JOIN?)"; !strings.Contains(log.String(), want) {
		t.Errorf("the log is %q, want it to contain %q", &log, want)
	}
}
