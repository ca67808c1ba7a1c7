package tokens

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
)

func TestUnknownVariablesGetTheNamesOfTheRunningRole(t *testing.T) {
	t.Setenv("CPCTL_KEYS_DIRECTORY", "keys")
	t.Setenv("CPCTL_SCOPES", "read")
	for _, test := range []struct {
		gate bool
		want string
	}{
		{gate: false, want: "did you mean CPCTL_KEYS_DIR?"},
		{gate: true, want: "did you mean CPCTL_SCOPE?"},
	} {
		var log bytes.Buffer
		env := &cli.Env{Err: &log}
		env.AddFlags(pflag.NewFlagSet("", pflag.ContinueOnError))
		f := mirrorOptions{config: mirror.Config{Gate: test.gate}, logLevel: "info", logFormat: "text"}
		f.mirrorConfig(env) // fails without --server, which a misspelled variable may explain
		if !strings.Contains(log.String(), test.want) {
			t.Errorf("the log of a %s is %q, want it to contain %q", f.role(), &log, test.want)
		}
	}
}
