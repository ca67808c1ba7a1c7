package node

import (
	"context"
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// While the node was down, it was removed and the CA was replaced. No peer can notify
// it over TLS, so it reports the unknown CA.
func TestRemovedNodeReportsAReplacedCA(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		away := "n1"
		if c.leader().Name() == away {
			away = "n2"
		}
		c.close(away)
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if _, err := c.leader().MemberSet.Remove(ctx, cluster.RemoveRequest{Name: away}, access.Local("0")); err != nil {
			t.Fatal(err)
		}
		if _, err := c.rotate(cluster.RotateRequest{}); err != nil {
			t.Fatal(err)
		}
		c.phase(cluster.CASwitched)
		c.until("retirement of the old CA", func() error {
			_, err := c.rotate(cluster.RotateRequest{Retire: true})
			return err
		})
		gone := c.open(away, false)
		c.until("the node reports the replaced CA", func() error {
			if s := gone.Progress().Standing; s != "authority_replaced" {
				return fmt.Errorf("%q", s)
			}
			return nil
		})
		for _, n := range c.running() {
			if s := n.Progress().Standing; n != gone && s != "" {
				t.Errorf("member %s reports %s", n.Name(), s)
			}
		}
	})
}
