package node

import (
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/simnet"
)

// A member that answers and gets nothing is known to all of them.
func TestEveryMemberKnowsWhoLags(t *testing.T) {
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
					if n != late && p.Lagging != want { // it has what it says that it lacks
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
