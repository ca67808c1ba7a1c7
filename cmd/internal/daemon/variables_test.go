package daemon

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
)

func TestVariablesMatchTheFlags(t *testing.T) {
	env, version := new(cli.Env), func() string { return "test" }
	for _, test := range []struct {
		command *cobra.Command
		listed  []string
	}{
		{command: NewNode(env, version), listed: envvars.NodeFlags},
		{command: NewMirror(env, version), listed: envvars.MirrorFlags},
		{command: NewGate(env, version), listed: envvars.GateFlags},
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
	new(cli.GlobalFlags).Add(global)
	for _, name := range envvars.GlobalFlags {
		if global.Lookup(name) == nil {
			t.Errorf("envvars.GlobalFlags has %q, want only global flags", name)
		}
	}
}

func TestUnknownVariablesDoNotStopANode(t *testing.T) {
	t.Setenv("CPCTL_JOIN_ADDR", "10.0.0.1:7700")
	var log bytes.Buffer
	env := &cli.Env{Err: &log}
	env.Flags.Add(pflag.NewFlagSet("", pflag.ContinueOnError))
	env.Flags.DataDir = t.TempDir()

	f := Options{Config: node.Config{MaxLevel: 1}, LogLevel: "info", LogFormat: "text"}
	if _, err := f.nodeConfig(t.Context(), env); err != nil {
		t.Errorf("nodeConfig() = %v, want no error", err)
	}
	if want := "CPCTL_JOIN_ADDR (did you mean CPCTL_JOIN?)"; !strings.Contains(log.String(), want) {
		t.Errorf("the log is %q, want it to contain %q", &log, want)
	}
}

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
		env.Flags.Add(pflag.NewFlagSet("", pflag.ContinueOnError))
		f := mirrorOptions{config: mirror.Config{Gate: test.gate}, logLevel: "info", logFormat: "text"}
		f.mirrorConfig(env) // fails without --server, which a misspelled variable may explain
		if !strings.Contains(log.String(), test.want) {
			t.Errorf("the log of a %s is %q, want it to contain %q", f.role(), &log, test.want)
		}
	}
}
