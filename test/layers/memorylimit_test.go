package layers_test

import (
	"slices"
	"testing"
)

// A program that calls cmd.Run or embeds a member keeps its own settings of the garbage collector.
func TestOnlyTheProgramsSetAMemoryLimit(t *testing.T) {
	var got []string
	for _, p := range product(t) {
		if slices.Contains(p.Deps, module+"/internal/base/memorylimit") {
			got = append(got, p.local())
		}
	}
	slices.Sort(got)
	if want := []string{".", "cmd/cpctl-provider", "cmd/internal/command/tokens/providercmd"}; !slices.Equal(got, want) {
		t.Errorf("%q depend on package memorylimit, want only %q", got, want)
	}
}
