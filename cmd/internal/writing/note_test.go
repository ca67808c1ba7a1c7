package writing

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// The notes are worded as nodes of 1.12.0 send them.
func TestLeaderNoteMentionsDowngradesOnlyAboveLevel8(t *testing.T) {
	const (
		raised2    = "this raised the cluster level to 2, which limits downgrades"
		predicted8 = "this would raise the cluster level to 8, which limits downgrades"
		raised9    = "this raised the cluster level to 9, which limits downgrades"
		raised20   = "this raised the cluster level to 20, which limits downgrades"
	)
	for _, tt := range []struct{ name, note, want string }{
		{"alone", raised2, ""},
		{"dry run", predicted8, ""},
		{"between remarks", "first; " + raised2 + "; last", "first; last\n"},
		{"before a warning", raised2 + "; warning: one; two", "warning: one; two\n"},
		{"level 9", "first; " + raised9, "first\n" + raised9 + "\n"},
		{"level 20", raised20, raised20 + "\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var stderr strings.Builder
			ShowNote(&cli.Env{Out: io.Discard, Err: &stderr}, tt.note)
			assert.Equal(t, tt.want, stderr.String())
		})
	}
}

func TestSideEffectsMentionDowngradesOnlyAboveLevel8(t *testing.T) {
	stderrFor := func(effects cluster.SideEffects) string {
		var stderr strings.Builder
		NoteSideEffects(&cli.Env{Out: io.Discard, Err: &stderr}, effects, false)
		return stderr.String()
	}
	assert.Empty(t, stderrFor(cluster.SideEffects{RaisedLevel: 8}))
	assert.Equal(t, "this raised the cluster level to 9, which limits downgrades\n", stderrFor(cluster.SideEffects{RaisedLevel: 9}))
	assert.Regexp(t, "^not every node is ready", stderrFor(cluster.SideEffects{RaisedLevel: 3, RevocationUnrecorded: true}))
}
