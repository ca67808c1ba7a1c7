//go:build integration

package manual_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTutorial pastes the tutorial's local blocks into one shell. Each must succeed, and print the text block
// that follows it, or nothing if there is none. Package test/daemon runs the commands for three hosts.
func TestTutorial(t *testing.T) {
	t.Parallel()
	all := allBlocks(t, "docs/tutorial.md")
	hosts := slices.IndexFunc(all, func(b block) bool { return b.heading == "Run on three hosts" })
	require.Positive(t, hosts, "the position of the first block for three hosts")
	require.Equal(t, shellBlock(t, "README.md", "go build"), all[0].text(), "the test binary stands in for this build")

	w := open(t)
	w.must("export CPCTL_HEARTBEAT_TIMEOUT=2s")
	before := w.shellState()
	for i := 1; i < hosts; i++ {
		commands := all[i]
		require.Equal(t, "sh", commands.language, commands.position())
		var want []string
		if all[i+1].language == "text" {
			i++
			want = all[i].lines
		}

		got, err := w.run("trap 'echo \"exit code $?: $BASH_COMMAND\"' ERR\n" + commands.text() + "trap - ERR")
		require.NoError(t, err)
		require.Equal(t, scrub(want), scrub(got), "%s printed:\n%s", commands.position(), strings.Join(got, "\n"))
	}
	require.Equal(t, before, w.shellState(), "the shell after the last local step")
}
