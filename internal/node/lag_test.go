package node

import (
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// If a member responds but makes no progress, all other members learn that it
// lags.
func TestLaggingMemberIsKnownToAllOthers(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.behind = time.Millisecond
		c.found("n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		late := c.others()[0]
		c.says.Store(late.Name(), func(p *cluster.Progress) { p.Applied = 1 })

		known := func(want bool) {
			t.Helper()
			c.until("the members know", func() error {
				for _, n := range c.running() {
					p, _ := n.LastHeard(late.ID())
					// The lag is faked, and the node itself knows that it is current.
					if n != late && p.Lagging != want {
						return errors.New(n.Name() + " does not")
					}
				}
				return nil
			})
		}
		known(true)
		c.says.Delete(late.Name())
		known(false)
	})
}

func TestNonVotersPollEachOtherOnlyAsAFallback(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		leader := c.leader()
		var readers []*Node
		for _, name := range []string{"r1", "r2"} {
			c.quiet[name], c.dirs[name] = true, t.TempDir()+"/"+name
			readers = append(readers, c.open(name, true))
		}
		t.Cleanup(func() { c.close("r1"); c.close("r2") })
		polls := func(from, to *Node) bool {
			time.Sleep(members.LostAfter) // simulated time
			_, fresh := from.latestProgress(to.ID())
			return fresh
		}

		time.Sleep(members.LostAfter)
		if polls(readers[0], readers[1]) {
			t.Error("a non-voter polls another one")
		}
		if !polls(readers[0], leader) || !polls(leader, readers[1]) {
			t.Error("the leader and the non-voters do not poll each other")
		}

		c.mu.Lock()
		c.mute = map[string]bool{"n1": true}
		c.mu.Unlock()
		if !polls(readers[0], readers[1]) {
			t.Error("the non-voters do not poll each other while the leader is silent")
		}
	})
}
