package node

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/members"
)

const (
	// standstillPatience is how long the leader's log disk may hang before the leader steps aside.
	standstillPatience = 5 * time.Second

	// minStandBack is the minimum time that the other voters get to elect a new leader. If they do
	// not, this node remains the leader and tries again after standBackPause.
	minStandBack   = 10 * time.Second
	standBackPause = time.Minute
)

// standBackTime is how long this leader stays silent so that the other voters can elect a new one.
// They notice the silence within two heartbeat timeouts, and a failed election takes up to two
// election timeouts.
func (c Config) standBackTime() time.Duration {
	return max(minStandBack, 3*c.HeartbeatTimeout+2*c.ElectionTimeout)
}

// isHung reports whether the log's disk hangs, or has just done so. A disk that needs several seconds for each write
// therefore does not appear healthy between them.
func (n *Node) isHung() bool {
	last := n.lastHang.Load()
	return last != nil && time.Since(*last) < members.LostAfter
}

// watchDisk notices that the log's disk hangs, and then makes a leader go silent, so that the others elect a new one.
// It needs its own goroutine, because the other goroutines block on the log.
func (n *Node) watchDisk(ctx context.Context) {
	var next time.Time // earliest time at which this leader may go silent again
	for range loop.Every(ctx, watchEvery) {
		stands := n.logs.Standstill()
		if stands > leadership.MaxSilence(n.cfg.ElectionTimeout) {
			n.lastHang.Store(new(time.Now()))
		}
		if stands < n.cfg.standstill || !n.Leads() || time.Now().Before(next) || !n.othersCanElect() {
			continue
		}
		n.cfg.Log.Error("the log's disk is not responding; letting another voter take over leadership",
			"for", stands.Round(time.Second))
		silent := n.cfg.standBackTime()
		next = time.Now().Add(silent + standBackPause)
		n.raftInstance.Load().transport.StandBack(silent)
	}
}

// othersCanElect reports whether the other responsive voters with working disks form a majority.
func (n *Node) othersCanElect() bool {
	n.pollMembers()

	voters := 0
	answer := 0
	for _, m := range n.Members() {
		if !m.Voter {
			continue
		}
		voters++
		if p, fresh := n.latestProgress(m.ID); fresh && !p.Short && !p.Hung && m.ID != n.self.NodeID {
			answer++
		}
	}
	return answer >= voters/2+1
}

// noteDeposed signals that another node was elected. Raft cannot notice that while its disk hangs.
func (n *Node) noteDeposed() { loop.Wake(n.deposed) }
