package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
)

// slowDisk blocks log writes from when hangs is set until heal is called.
type slowDisk struct {
	hangs atomic.Bool
	once  sync.Once
	well  chan struct{}
}

func (d *slowDisk) heal() { d.once.Do(func() { close(d.well) }) }

// wait is the hook that runs on each log write.
func (d *slowDisk) wait() {
	if d.hangs.Load() {
		<-d.well
	}
}

// hanging restarts a follower on a disk that hangs at the next entry. The follower
// still responds to everything that needs no log write.
func (c *trio) hanging() (*Node, *slowDisk) {
	c.t.Helper()
	d := &slowDisk{well: make(chan struct{})}
	c.t.Cleanup(d.heal) // must run before the nodes are closed
	c.logged = d.wait
	name := c.others()[0].Name()
	c.restarted(name)
	c.logged = nil
	d.hangs.Store(true)
	c.must(tenantNamed("not-on-" + name))
	return c.node(name), d
}

// A leadership transfer must never choose a voter that accepts no entries,
// because writes block until the transfer ends.
func TestTransferSkipsAVoterWithAHungDisk(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1", "n2", "n3")
	hung, _ := c.hanging()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	// Retry, because the voter may have responded recently, and a busy machine may
	// elect a leader that does not know about it yet.
	c.until("refusals of "+hung.Name(), func() error {
		leader := c.leader()
		refused := func() error {
			_, err := leader.Handover.Transfer(ctx, cluster.TransferRequest{Name: hung.Name()}, access.Local("0"))
			if errors.Is(err, store.ErrRefused) && strings.Contains(err.Error(), "has accepted no log entries for") {
				return nil
			}
			return fmt.Errorf("it answers %v", err)
		}
		if err := refused(); err != nil {
			return err
		}
		err := leader.Handover.HandTo(cluster.Member{ID: hung.ID(), Address: hung.Address()})
		if !errors.Is(err, leadership.ErrNoEntries) {
			return fmt.Errorf("without a look at it before: %v", err)
		}
		return refused() // the reason would differ if the voter had been asked and had declined
	})

	c.until("transfer to the best one", func() error {
		moved, err := c.transfer(cluster.TransferRequest{})
		if err == nil && moved.Leader == hung.Name() {
			t.Errorf("%s leads", hung.Name())
		}
		return err
	})
}

// The others stop counting on such a voter long before they could see that it stays behind.
func TestVoterReportsItsHungDisk(t *testing.T) {
	t.Parallel()
	c := trioIn(t, "")
	c.behind = time.Hour
	c.found("n1", "n2", "n3")
	hung, disk := c.hanging()
	canLose := func(want int) func() error {
		return func() error {
			leader := c.leader()
			voter, err := leader.MemberSet.Promote(c.soon(), leader.Name(), access.Local("0")) // changes nothing
			if err == nil && voter.CanLose != want {
				return fmt.Errorf("the cluster can lose %d voters", voter.CanLose)
			}
			return err
		}
	}

	c.until("report of the hung disk", canLose(0))
	assert.True(t, hung.Progress().Hung, "Hung")

	disk.heal()
	c.until("end of that report", canLose(1))
}

// With writes of three seconds each, no write is pending for long during two of every three seconds.
func TestHungDiskIsReportedBetweenSlowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(Node)
		n.lastHang.Store(new(time.Now()))
		time.Sleep(3 * time.Second)
		assert.True(t, n.isHung(), "after three seconds")
		time.Sleep(3 * time.Second)
		assert.False(t, n.isHung(), "after six seconds")
	})
}

// Transfers to a hung voter can leave Raft rejecting all changes forever.
func TestStuckRaftIsRestarted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := trioIn(t, "")
	c.stuck = 2 * c.timeout
	c.found("n1", "n2", "n3")
	hung, disk := c.hanging()
	leader := c.leader()
	rafts := map[*Node]*raftInstance{}
	for _, n := range c.running() {
		rafts[n] = n.raftInstance.Load()
	}

	// Call Raft directly, because HandTo would refuse. The number of transfers needed
	// depends on timing.
	c.until("another raft", func() error {
		for n, was := range rafts {
			if n.raftInstance.Load() != was {
				return nil
			}
		}
		if (host{leader}).RefusesChanges() {
			return errors.New("raft refuses changes")
		}
		is, to := rafts[leader], clusterinfo.JoinAddress(hung.ID(), hung.Address())
		err := is.await(is.raft.LeadershipTransferToServer(raft.ServerID(hung.ID()), to).Error)
		if err == nil || errors.Is(err, raft.ErrNotLeader) { // on a busy machine the third node may be elected
			leader = c.leader()
			if leader == hung {
				t.Error("a voter that hangs leads")
			}
		}
		return fmt.Errorf("the last transfer ended with %v", err)
	})
	disk.heal()
	c.must(tenantNamed("later"))
	c.agree()
}
