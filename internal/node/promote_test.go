package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestPromoteMakesANonVoterAVoter(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.quiet["n2"], c.dirs["n2"] = true, t.TempDir()+"/n2"
		n2 := c.open("n2", true)
		c.until("n2 is a member", func() error {
			if !c.leader().isMember(n2.ID()) {
				return errors.New("not yet")
			}
			return nil
		})
		c.mu.Lock()
		c.mute = map[string]bool{"n2": true}
		c.mu.Unlock()
		leader := c.leader()
		c.until("nobody hears of n2", func() error {
			if _, ok := leader.latestProgress(n2.ID()); ok {
				return errors.New("it was heard a moment ago")
			}
			return nil
		})
		_, err := leader.MemberSet.Promote(c.soon(), "n2", access.Local("0"))
		assert.ErrorIs(t, err, store.ErrRefused, "promoting a node that does not respond")
		assert.ErrorContains(t, err, "respond", "promoting a node that does not respond")
		if leader.nodeCertificates()[n2.ID()].Voter {
			t.Error("the refused promotion was stored")
		}
		c.mu.Lock()
		c.mute = nil
		c.mu.Unlock()

		// With two voters on a busy machine, the leader may change at any time.
		promote := func(name string, by access.Actor) (p *cluster.PromoteResult, err error) {
			c.until("a leader answers", func() error {
				p, err = c.leader().MemberSet.Promote(c.soon(), name, by)
				if errors.Is(err, store.ErrUnavailable) || errors.Is(err, core.ErrNotLeader) {
					return err
				}
				return nil
			})
			return p, err
		}
		var p *cluster.PromoteResult
		c.until("it is promoted", func() (err error) {
			p, err = promote("n2", access.Local("0"))
			return err
		})
		assert.True(t, p.Changed, "Changed")
		assert.Equal(t, "n2", p.Member.Name)
		assert.Equal(t, 2, p.Voters, "Voters")
		assert.Zero(t, p.CanLose, "CanLose")
		if !c.leader().nodeCertificates()[n2.ID()].Voter {
			t.Error("its record is still that of a non-voter")
		}
		if p, err := promote(n2.ID(), access.Local("0")); err != nil || p.Changed {
			t.Errorf("again: %+v, %v", p, err)
		}
		if _, err := promote("n9", access.Local("0")); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("a stranger: %v", err)
		}
		if _, err := promote("n2", access.Actor{Role: access.Operator, Name: "ana"}); !errors.Is(err, store.ErrDenied) {
			t.Errorf("by an operator: %v", err)
		}
	})
}

// The reason why a member cannot be promoted includes the relevant figures.
func TestPromoteExplainsWhyAMemberIsNotReady(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.quiet["n2"], c.dirs["n2"] = true, t.TempDir()+"/n2"
		n2 := c.open("n2", true)
		leader := c.leader()
		var m cluster.Member
		c.until("n2 is ready", func() error {
			var ok bool
			all, _ := leader.Roster()
			if m, ok = members.Find(all, "n2"); !ok {
				return errors.New("no member")
			}
			if not := leader.MemberSet.NotReady(leader.currentTerm.Load().over, m); not != nil {
				return errors.New(not.Reason)
			}
			return nil
		})
		good := n2.Progress()
		good.Seen = time.Now()
		said := func(change func(*cluster.Progress)) string {
			p := good
			p.Seen = time.Now()
			change(&p)
			p.ID = m.ID
			leader.peers.Set(members.State{Progress: p})
			if not := leader.MemberSet.NotReady(leader.currentTerm.Load().over, m); not != nil && !not.Soon {
				return not.Reason
			}
			return ""
		}
		for want, change := range map[string]func(*cluster.Progress){
			"entries behind (at 0 of ":       func(p *cluster.Progress) { p.Applied = 0; leaderAhead(c) },
			"does not have the cluster key ": func(p *cluster.Progress) { p.KeyCheck, p.KeyChecks = "", nil },
			"cannot be written (disk_full)": func(p *cluster.Progress) {
				p.Degraded, p.Reason = true, "disk_full"
			},
			"too little disk space is left":       func(p *cluster.Progress) { p.Short = true },
			"invalid (certificate_expired)":       func(p *cluster.Progress) { p.Standing = "certificate_expired" },
			"it has not responded for 1m0s at 12": func(p *cluster.Progress) { p.Seen = time.Now().Add(-time.Minute) },
		} {
			c.until("it says "+want, func() error { // retry, because a poll may overwrite the faked progress
				if got := said(change); !strings.Contains(got, want) {
					return errors.New(got)
				}
				return nil
			})
		}
	})
}

// leaderAhead appends enough entries on the leader that a member without them
// counts as lagging.
func leaderAhead(c *trio) {
	for c.leader().raft().CommitIndex() <= members.MaxBehind {
		c.must(tenantNamed(fmt.Sprintf("t%d", c.leader().raft().CommitIndex())))
	}
}

// A member that has caught up for a moment is not stable yet.
func TestPromoteRequiresAStableMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		leader := c.leader()
		leader.MemberSet.SteadyFor = time.Hour
		c.dirs["n2"] = t.TempDir() + "/n2"
		n2 := c.open("n2", true)
		c.until("it keeps up", func() error {
			if leader.MemberSet.KeptUpFor(leader.currentTerm.Load().over, n2.ID()) < 2*watchEvery {
				return errors.New("not yet")
			}
			return nil
		})
		if n := members.CountVoters(leader.Members()); n != 1 {
			t.Errorf("%d voters", n)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		_, err := leader.MemberSet.Promote(ctx, "n2", access.Local("0"))
		assert.ErrorIs(t, err, store.ErrUnavailable, "promoted by hand")
		assert.ErrorContains(t, err, "it caught up with the leader only ", "promoted by hand")
	})
}
