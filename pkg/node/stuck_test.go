package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node/internal/leadership"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/long"
)

// slowDisk is a disk on which a write of the log takes until it is well again.
type slowDisk struct {
	hangs atomic.Bool
	once  sync.Once
	well  chan struct{}
}

func (d *slowDisk) heal() { d.once.Do(func() { close(d.well) }) }

// wait is what a write of the log does.
func (d *slowDisk) wait() {
	if d.hangs.Load() {
		<-d.well
	}
}

// hanging opens a follower again, on a disk that hangs with the next entry. It
// answers everything that needs no write of the log.
func (c *trio) hanging() (*Node, *slowDisk) {
	c.t.Helper()
	d := &slowDisk{well: make(chan struct{})}
	c.t.Cleanup(d.heal) // before the nodes are closed
	c.logged = d.wait
	name := c.others()[0].Name()
	c.restarted(name)
	c.logged = nil
	d.hangs.Store(true)
	c.must(tenantNamed("not-on-" + name))
	return c.node(name), d
}

// A voter that does not take entries is not asked to lead, whoever wants to hand
// over, and nobody's changes wait for it.
func TestAVoterWhoseDiskHangsIsNotAskedToLead(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1", "n2", "n3")
	poor, _ := c.hanging()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	// It may have answered a moment ago. On a busy machine another node may be elected, which
	// knows nothing yet.
	c.until("refusals of "+poor.Name(), func() error {
		leader := c.leader()
		refused := func() error {
			_, err := leader.Transfer(ctx, cluster.TransferRequest{Name: poor.Name()}, access.Local("0"))
			if errors.Is(err, store.ErrRefused) && strings.Contains(err.Error(), "has accepted no log entries for") {
				return nil
			}
			return fmt.Errorf("it answers %v", err)
		}
		if err := refused(); err != nil {
			return err
		}
		if err := leader.handover.HandTo(cluster.Member{ID: poor.ID(), Address: poor.Address()}); !errors.Is(err, leadership.ErrNoEntries) {
			return fmt.Errorf("without a look at it before: %v", err)
		}
		return refused() // for another reason if it was asked, and said no
	})

	c.until("transfer to the best one", func() error {
		moved, err := c.transfer(cluster.TransferRequest{})
		if err == nil && moved.Leader == poor.Name() {
			t.Errorf("%s leads", poor.Name())
		}
		return err
	})
}

// Transfers to a voter that hangs can leave a raft that refuses every change for ever.
func TestARaftThatRefusesEveryChangeIsRestarted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := trioIn(t, "")
	c.stuck = 2 * c.timeout
	c.found("n1", "n2", "n3")
	poor, disk := c.hanging()
	leader := c.leader()
	rafts := map[*Node]*running{}
	for _, n := range c.running() {
		rafts[n] = n.running.Load()
	}

	// Without HandTo, which would not. How many transfers it takes depends on which call ends
	// first.
	c.until("another raft", func() error {
		for n, was := range rafts {
			if n.running.Load() != was {
				return nil
			}
		}
		if (host{leader}).RefusesChanges() {
			return errors.New("raft refuses changes")
		}
		is, to := rafts[leader], records.JoinAddress(poor.ID(), poor.Address())
		err := is.await(is.raft.LeadershipTransferToServer(raft.ServerID(poor.ID()), to).Error)
		if err == nil || errors.Is(err, raft.ErrNotLeader) { // on a busy machine the third node may be elected
			leader = c.leader()
			if leader == poor {
				t.Error("a voter that hangs leads")
			}
		}
		return fmt.Errorf("the last transfer ended with %v", err)
	})
	disk.heal()
	c.must(tenantNamed("later"))
	c.agree()
}
