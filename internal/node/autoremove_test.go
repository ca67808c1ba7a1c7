package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// setAutoremove stores the setting directly, bypassing the minimum delay.
func (c *trio) setAutoremove(a mutation.Autoremove) {
	c.t.Helper()
	m, err := clusterinfo.NewSystemMutation(mutation.SysAutoremove, a)
	if err == nil {
		_, _, err = c.leader().proposeSystemCommand(c.soon(), "", "unix/0", m)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// Lost members are removed only if autoremove is enabled, and only while MinVoters
// voters still respond.
func TestAutoremoveRespectsMinVoters(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3", "n4")
		leader := c.leader()
		var others []*Node
		for _, n := range c.running() {
			if n != leader {
				others = append(others, n)
			}
		}
		lost := func(n *Node, long time.Duration) {
			t.Helper()
			c.until(n.Name()+" is lost", func() error {
				if s := leader.MemberSet.SilentFor(leader.currentTerm.Load().over, n.ID()); s < long {
					return errors.New(s.String())
				}
				return nil
			})
		}
		const after = 2 * watchEvery
		c.close(others[0].Name())
		lost(others[0], 2*after)
		if !leader.isMember(others[0].ID()) {
			t.Fatal("the member was removed although autoremove is off")
		}
		c.setAutoremove(mutation.Autoremove{After: store.Duration(after), MinVoters: 3})
		c.until("it is removed", func() error {
			if leader.isMember(others[0].ID()) {
				return errors.New("it is a member")
			}
			return nil
		})
		c.until("the audit event", func() error {
			c.mu.Lock()
			defer c.mu.Unlock()
			for e := range c.recorded {
				removal := e.Type == "member.remove" && e.Target == "node/"+others[0].Name() && e.Result == audit.OK
				automatic := e.Actor == "system" && strings.HasPrefix(e.Message, "lost for ")
				if removal && automatic {
					return nil
				}
			}
			return errors.New("it is not")
		})
		r := leader.nodeCertificates()[others[0].ID()]
		if !r.Removed() || r.Why != "removed by system: lost for more than 1s" {
			t.Errorf("its certificate: %+v", r)
		}

		c.close(others[1].Name()) // two of three respond: a majority, but fewer than MinVoters
		lost(others[1], 3*after)
		all, index := leader.Roster()
		m, _ := members.Find(all, others[1].Name())
		err := leader.MemberSet.RemoveOneLost(leader.MemberSet.Autoremove(), all, index, m)
		assert.ErrorIs(t, err, store.ErrRefused, "one too many")
		assert.ErrorContains(t, err, "of which 2 respond", "one too many")
		assert.ErrorContains(t, err, "--min-voters requires 3 responding voters", "one too many")
		if !leader.isMember(m.ID) {
			t.Fatal("it was removed all the same")
		}
		c.setAutoremove(mutation.Autoremove{After: store.Duration(after), MinVoters: 1})
		c.until("it is removed", func() error {
			if leader.isMember(m.ID) {
				return errors.New("it is a member")
			}
			return nil
		})
		// One of two voters has no quorum, so it cannot remove the other.
		c.close(others[2].Name())
		c.until("the leader has lost its majority", func() error {
			if leader.Leads() {
				return errors.New("it leads")
			}
			return nil
		})
		if !leader.isMember(others[2].ID()) {
			t.Error("a minority removed a member")
		}
	})
}

// A member that responds during the final poll is kept, even if a slow member prolongs
// that poll.
func TestAutoremoveKeepsAMemberThatRecovers(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		leader := c.leader()
		var back, slow *Node
		for _, n := range c.running() {
			if n != leader {
				back, slow = n, back
			}
		}
		c.says.Store(slow.Name(), func(*cluster.Progress) {
			for {
				if p, _ := leader.LastHeard(back.ID()); time.Since(p.Seen) >= watchEvery {
					break
				}
				<-time.After(watchEvery / 50)
			}
		})
		all, index := leader.Roster()
		m, _ := members.Find(all, back.Name())
		err := leader.MemberSet.RemoveOneLost(&mutation.Autoremove{MinVoters: 1}, all, index, m)
		assert.ErrorIs(t, err, store.ErrRefused, "removing a node that is back")
		assert.ErrorContains(t, err, "is responding again", "removing a node that is back")
		if !leader.isMember(back.ID()) {
			t.Error("it was removed")
		}
	})
}

func TestSetAutoremoveChecksInputRoleAndConflicts(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		set := func(a mutation.Autoremove, by access.Actor) error {
			_, err := c.leader().MemberSet.SetAutoremove(c.soon(), "", a, nil, by)
			return err
		}
		minute := store.Duration(time.Minute)
		if c.leader().MemberSet.Autoremove() != nil {
			t.Error("autoremove is on by default")
		}
		for _, a := range []mutation.Autoremove{
			{After: store.Duration(9 * time.Second), MinVoters: 3},
			{After: minute},
			{After: -minute, MinVoters: 3},
		} {
			if err := set(a, access.Local("0")); !errors.Is(err, store.ErrInvalid) {
				t.Errorf("SetAutoremove(%+v) = %v, want ErrInvalid", a, err)
			}
		}
		operator := access.Actor{Role: access.Operator, Name: "ana"}
		if err := set(mutation.Autoremove{After: minute, MinVoters: 3}, operator); !errors.Is(err, store.ErrDenied) {
			t.Errorf("by an operator: %v", err)
		}
		setting := mutation.Autoremove{After: minute, MinVoters: 3}
		assert.NoError(t, set(setting, access.Local("0")))
		assert.Equal(t, &setting, c.leader().MemberSet.Autoremove())
		// A delayed request that expects another current value is a conflict, unless it
		// changes nothing.
		longer := mutation.Autoremove{After: 2 * minute, MinVoters: 3}
		for _, seen := range []mutation.Autoremove{{}, {After: minute, MinVoters: 2}} {
			_, err := c.leader().MemberSet.SetAutoremove(c.soon(), "", longer, &seen, access.Local("0"))
			if !errors.Is(err, store.ErrConflict) {
				t.Errorf("expecting %+v: %v", seen, err)
			}
			if _, err := c.leader().MemberSet.SetAutoremove(c.soon(), "", setting, &seen, access.Local("0")); err != nil {
				t.Errorf("no change, expecting %+v: %v", seen, err)
			}
		}
		if *c.leader().MemberSet.Autoremove() != (mutation.Autoremove{After: minute, MinVoters: 3}) {
			t.Errorf("it is %+v", c.leader().MemberSet.Autoremove())
		}
		current := c.leader().MemberSet.Autoremove()
		if _, err := c.leader().MemberSet.SetAutoremove(c.soon(), "", longer, current, access.Local("0")); err != nil {
			t.Errorf("expecting the current value: %v", err)
		}
		assert.NoError(t, set(mutation.Autoremove{}, access.Local("0")))
		assert.Nil(t, c.leader().MemberSet.Autoremove(), "the setting after it was turned off")
	})
}

// setAutoremoveOnce sets the delay with a request ID, as a caller does who has seen that autoremove is off.
func (c *trio) setAutoremoveOnce(id string, after time.Duration) (index uint64, err error) {
	setting := mutation.Autoremove{After: store.Duration(after), MinVoters: 3}
	return c.leader().MemberSet.SetAutoremove(c.soon(), id, setting, &mutation.Autoremove{}, access.Local("0"))
}

// A retry succeeds with the index of the first attempt, whatever another admin has set in between.
func TestSetAutoremoveRetryKeepsALaterChange(t *testing.T) {
	t.Parallel()
	for name, later := range map[string]mutation.Autoremove{
		"back to the value that the caller has seen": {},
		"to a third value":                           {After: store.Duration(time.Hour), MinVoters: 2},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1")
				first, err := c.setAutoremoveOnce("r1", time.Minute)
				require.NoError(t, err)
				require.NotNil(t, c.leader().MemberSet.Autoremove())
				c.setAutoremove(later)
				want := c.leader().MemberSet.Autoremove()

				again, err := c.setAutoremoveOnce("r1", time.Minute)
				require.NoError(t, err, "the retry")
				assert.Equal(t, first, again, "the index")
				assert.Equal(t, want, c.leader().MemberSet.Autoremove())
			})
		})
	}
}

func TestSetAutoremoveRejectsAnUnusableRequestID(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		write := tenantNamed("acme")
		write.ID = "write"
		c.must(write)
		policy := cluster.PolicyRequest{RequestID: "policy", Set: &cluster.Policy{KeyImport: cluster.KeyImportAdmins}}
		_, err := c.leader().Writer.Policy(c.soon(), policy, access.Local("0"))
		require.NoError(t, err)

		for id, want := range map[string]error{
			"not an ID": store.ErrInvalid,
			"write":     store.ErrRequestReused,
			"policy":    store.ErrRequestReused,
		} {
			_, err := c.setAutoremoveOnce(id, time.Minute)
			assert.ErrorIs(t, err, want, "request ID %q", id)
			assert.Nil(t, c.leader().MemberSet.Autoremove(), "request ID %q", id)
		}
	})
}
