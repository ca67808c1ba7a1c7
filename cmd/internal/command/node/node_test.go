package node

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

func TestNodeFlagsAreEachInOneHelpGroup(t *testing.T) {
	cmd := NewNode(new(cli.Env), func() string { return "test" })
	global := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(cli.Env).AddFlags(global)

	var listed []string
	count := map[string]int{}
	for _, group := range cli.FlagGroups(cmd) {
		for _, name := range group.Flags {
			if cmd.Flags().Lookup(name) == nil && global.Lookup(name) == nil {
				t.Errorf("group %q lists the unknown flag --%s", group.Title, name)
			}
			listed = append(listed, name)
			count[name]++
		}
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if count[f.Name] != 1 {
			t.Errorf("--%s is in %d groups, want 1", f.Name, count[f.Name])
		}
	})

	want := []string{"listen", "join"}
	if got := listed[:min(len(listed), len(want))]; !slices.Equal(got, want) {
		t.Errorf("the first flags are %q, want %q", got, want)
	}
}
