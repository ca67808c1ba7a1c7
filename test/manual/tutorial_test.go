//go:build integration

package manual_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTutorial(t *testing.T) {
	t.Parallel()
	pasteSteps(t, allBlocks(t, "docs/tutorial.md"))
}

// pasteSteps pastes sh blocks into one shell. Each must succeed, and print the text block that follows it, or
// nothing if there is none. The first block builds cpctl, and the last one must leave the shell as it was.
// The steps run twice, without and with the variable CI.
func pasteSteps(t *testing.T, steps []block) {
	t.Helper()
	require.Greater(t, len(steps), 1, "the number of blocks")
	require.Equal(t, shellBlock(t, "README.md", "go build"), steps[0].text(), "the test binary stands in for this build")

	w := open(t)
	w.must("export CPCTL_HEARTBEAT_TIMEOUT=2s")
	pasteOnce(t, w, steps)
	w.must("export CI=true")
	pasteOnce(t, w, steps)
}

func pasteOnce(t *testing.T, w *terminal, steps []block) {
	t.Helper()
	shellState := func() []string {
		out, err := w.run("pwd; ls -A . ~; jobs -r; env | grep ^CPCTL_ | sort")
		require.NoError(t, err)
		return out
	}
	before := shellState()
	w.paste(steps[1:])
	require.Equal(t, before, shellState(), "the shell after the last step")
}

// paste runs sh blocks, and compares the output of each with the text block that follows it, if there is one.
func (w *terminal) paste(steps []block) {
	t := w.t
	t.Helper()
	for i := 0; i < len(steps); i++ {
		commands := steps[i]
		require.Equal(t, "sh", commands.language, commands.position())
		var want []string
		if i+1 < len(steps) && steps[i+1].language == "text" {
			i++
			want = steps[i].lines
		}

		got, err := w.run("trap 'echo \"exit code $?: $BASH_COMMAND\"' ERR\n" + commands.text() + "trap - ERR")
		require.NoError(t, err)
		require.Equal(t, scrub(want), scrub(got), "%s printed:\n%s", commands.position(), strings.Join(got, "\n"))
	}
}
