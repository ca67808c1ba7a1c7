package node

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func notRaced(t *testing.T) {
	t.Helper()
	// Raft v1.7.3 reads a peer's ID without its lock (updateLastAppended) while an
	// address change writes the same ID. The race is harmless, but the race detector
	// reports it.
	if long.Raced {
		t.Skip("raft has a race of its own when an address changes; run it without -race")
	}
}

// moved starts a node at another address.
func (c *trio) moved(name, host string) *Node {
	c.t.Helper()
	if c.where == nil {
		c.where = map[string]string{}
	}
	c.where[name] = host + ":0"
	return c.open(name, false)
}

// known waits until every running node knows the current address of all the others.
func (c *trio) known(voters int) {
	c.t.Helper()
	c.until("everybody knows where all are", func() error {
		for _, n := range c.running() {
			votes := 0
			for _, m := range n.Members() {
				if m.Voter {
					votes++
				}
				for _, other := range c.running() {
					if other.ID() == m.ID && other.Address() != m.Address {
						return fmt.Errorf("%s looks for %s at %s, and it is at %s",
							n.Name(), other.Name(), m.Address, other.Address())
					}
				}
			}
			if votes != voters {
				return fmt.Errorf("%s has %d voters", n.Name(), votes)
			}
		}
		return nil
	})
	c.must(tenantNamed(fmt.Sprintf("t%d", c.leader().Image().Index)))
	c.agree()
}

// A member is found at its new address and remains a voter or non-voter as before.
func TestMemberMovesToAnotherAddress(t *testing.T) {
	notRaced(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.quiet["n4"], c.dirs["n4"] = true, t.TempDir()+"/n4"
		c.open("n4", true)
		c.until("n4 is a member", func() error {
			if len(c.leader().Members()) != 4 {
				return errors.New("not yet")
			}
			return nil
		})
		follower := ""
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads && n.Name() != "n4" {
				follower = n.Name()
			}
		}
		for i, name := range []string{follower, "n4", c.leader().Name()} {
			c.close(name)
			n := c.moved(name, fmt.Sprintf("127.0.0.%d", i+2))
			c.known(3)
			for _, m := range c.leader().Members() {
				if m.ID == n.ID() && m.Voter == (name == "n4") {
					t.Errorf("%s votes: %v", name, m.Voter)
				}
			}
		}
	})
}

func TestMajorityChangesAddressesAtOnce(t *testing.T) {
	notRaced(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		for _, name := range []string{"n1", "n2"} {
			c.close(name)
		}
		c.moved("n1", "127.0.0.2")
		c.moved("n2", "127.0.0.3")
		c.known(3)
	})
}

// The member still runs at its address while a copy of its directory announces another
// one. The address must not change.
func TestCopyOfAMemberCannotTakeItsAddress(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		// These addresses are also reachable as localhost.
		c.where = map[string]string{"n1": "127.0.0.1:0", "n2": "127.0.0.1:0", "n3": "127.0.0.1:0"}
		c.found("n1", "n2", "n3")
		leader, n := c.leader(), c.others()[0]
		was := n.Address()
		at := func() string {
			m, _ := members.Find(leader.Members(), n.ID())
			return m.Address
		}
		// The same node acts as the copy, because it responds under both host names.
		elsewhere := strings.Replace(was, "127.0.0.1", "localhost", 1)
		err := leader.MemberSet.Admit(c.soon(), cluster.AdmitRequest{NodeID: n.ID(), Address: elsewhere, Moved: true})
		var e *store.Error
		assert.ErrorIs(t, err, store.ErrRefused, "moving while the node still responds at its old address")
		require.ErrorAs(t, err, &e)
		assert.Contains(t, e.Message, was+" and "+elsewhere)
		assert.NotEmpty(t, e.Hint)
		assert.Equal(t, was, at(), "the address after the refusal")
		// A node that responds at both addresses and advertises the new one is not a
		// copy.
		notRaced(t)
		c.says.Store(n.Name(), func(p *cluster.Progress) { p.Address = elsewhere })
		err = leader.MemberSet.Admit(c.soon(), cluster.AdmitRequest{NodeID: n.ID(), Address: elsewhere, Moved: true})
		assert.NoError(t, err)
		assert.Equal(t, elsewhere, at(), "the address after the move")
	})
}

func TestSingleNodeMovesToAnotherAddress(t *testing.T) {
	notRaced(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.close("n1")
		c.moved("n1", "127.0.0.2")
		c.known(1)
	})
}

// When all members have moved to unknown addresses, it is enough to give one of them
// the addresses of the others.
func TestAllMembersChangeAddressesAtOnce(t *testing.T) {
	notRaced(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		for _, name := range []string{"n1", "n2", "n3"} {
			c.close(name)
		}
		n2, n3 := c.moved("n2", "127.0.0.3"), c.moved("n3", "127.0.0.4")
		c.names = map[string][]string{
			"n2.example": {"127.0.0.9", "127.0.0.3"},
			"n3.example": {"127.0.0.9", "127.0.0.4"},
		}
		c.seek = map[string][]string{"n1": {"127.0.0.9:1", underName("n2.example", n2), underName("n3.example", n3)}}
		c.moved("n1", "127.0.0.2")
		c.known(3)
	})
}

// underName returns a node's address with the host replaced.
func underName(host string, n *Node) string {
	_, port, _ := net.SplitHostPort(n.Address())
	return net.JoinHostPort(host, port)
}
