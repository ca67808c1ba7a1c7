//go:build integration

package compat

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// The previous release recognizes a missing leader by the error's text, and this version by its reason.
func TestAdviceWithoutALeaderIsTheSameInBothVersions(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := previous(t)
	for _, node := range []version{old, today} {
		t.Run("at "+node.name, func(t *testing.T) {
			t.Parallel()
			p := foundPair(t, []version{node, today})
			p.Voting()
			p.lead(1)
			p.Nodes[1].Kill()

			hint := func(cli version) string {
				r, _ := cli.command(p.Cluster, p.Nodes[0].Server(), "tenant", "list", "--timeout", "3s", "-o", "json")
				var printed struct{ Error struct{ Hint string } }
				assert.NoError(t, json.Unmarshal([]byte(r.Stderr), &printed), r.Stderr)
				_, advice, _ := strings.Cut(printed.Error.Hint, "\nsee: ") // what precedes that quotes the node, with times
				return advice
			}
			var want string
			poll.Until(t, live.Patience, "the node knows that it has no leader", func() bool {
				want = hint(old)
				return strings.Contains(want, "recover plan")
			})
			assert.Equal(t, want, hint(today))
		})
	}
}
