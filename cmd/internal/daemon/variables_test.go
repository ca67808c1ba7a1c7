package daemon_test

import (
	"slices"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/node"
	"github.com/cpctl/cpctl/cmd/internal/command/tokens"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
)

func TestVariablesMatchTheFlags(t *testing.T) {
	env, version := new(cli.Env), func() string { return "test" }
	for _, test := range []struct {
		command *cobra.Command
		listed  []string
	}{
		{command: node.NewNode(env, version), listed: envvars.NodeFlags},
		{command: tokens.NewMirror(env, version), listed: envvars.MirrorFlags},
		{command: tokens.NewGate(env, version), listed: envvars.GateFlags},
	} {
		var want []string
		test.command.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Name != "check" {
				want = append(want, f.Name)
			}
		})
		if got := slices.Sorted(slices.Values(test.listed)); !slices.Equal(got, want) {
			t.Errorf("%s has variables for %q, want %q", test.command.Name(), got, want)
		}
	}

	global := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(cli.Env).AddFlags(global)
	for _, name := range envvars.GlobalFlags {
		if global.Lookup(name) == nil {
			t.Errorf("envvars.GlobalFlags has %q, want only global flags", name)
		}
	}
}
