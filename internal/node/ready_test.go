package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// ready polls Ready until it fails with want, or succeeds if want is empty. The
// condition must persist.
func (c *trio) ready(n *Node, by access.Actor, want string) {
	c.t.Helper()
	c.until("readiness of "+n.Name(), func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		index, err := n.Ready(ctx, by)
		switch {
		case want == "" && err == nil && index > 0:
			return nil
		case want != "" && errors.Is(err, store.ErrUnavailable) && strings.Contains(err.Error(), want):
			return nil
		case err == nil:
			return errors.New("ready")
		}
		return err
	})
}

// Ready reports every condition that would make a write fail.
func TestReadinessPredictsWhetherAWriteIsAccepted(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		leader, follower := c.leader(), c.others()[0]
		c.ready(leader, access.Local("0"), "")
		c.ready(follower, access.Local("0"), "not the leader")

		name := follower.Name()
		for _, n := range c.others() {
			c.free.Store(n.Name(), roomForNothing)
		}
		c.ready(leader, access.Local("0"), `nodes "`+name+`" and "`+c.others()[1].Name()+`" have too little disk space`)
		c.free.Clear()
		c.ready(leader, access.Local("0"), "")

		end, _ := leader.Handover.Begin(name)
		c.ready(leader, access.Local("0"), "leadership is being transferred to node "+name)
		end()

		end = leader.proposer.InFlight.Begin() // simulates an entry that no majority stores
		c.ready(leader, access.Local("0"), "for a majority of the voters to store them")
		end()
		c.ready(leader, access.Local("0"), "")

		ana := access.Actor{Role: access.Operator, Name: "ana", Source: "10.0.0.9:4711"}
		// This request uses up the quota although it is rejected.
		large := &mutation.Request{ID: "large", Op: mutation.OpClientCreate, Tenant: "acme", Patch: make([]byte, 8<<20)}
		if _, err := leader.Writer.Write(context.Background(), large, ana); err == nil {
			t.Error("8 MiB of zeros were accepted as a client")
		}
		_, err := leader.Ready(context.Background(), ana)
		assert.ErrorIs(t, err, store.ErrUnavailable, "a caller over its quota")
		assert.ErrorContains(t, err, "has made too many changes", "a caller over its quota")
		c.ready(leader, access.Actor{Role: access.Operator, Name: "ben", Source: "10.0.0.9:4711"}, "")

		for _, n := range c.others() { // the quorum is lost before the leader notices
			c.close(n.Name())
		}
		c.ready(leader, access.Local("0"), "lead") // matches both "leads no longer" and "not the leader"
	})
}
