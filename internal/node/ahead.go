package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/store"
)

// Raft assumes that a voter keeps what it has stored. Voters that return to an older copy of their
// disks can elect a leader that lacks committed entries. A node that has applied those entries is
// ahead of its leader. It would acknowledge the new entries at the same indexes without applying them,
// and so confirm changes that it lacks.
//
// Nobody can have applied more than a read index that a majority confirms afterward. No crash,
// partition or election breaks that rule, so a node that finds it broken stops. So does one whose
// applied entries Raft is about to replace. Its log may be the only copy of the lost changes, and
// later entries or a snapshot would overwrite it, so a marker keeps the node from starting again.
// Reporting a divergence would be wrong, because a repair erases the log.
//
// The detection is best effort. It misses a node that first returns when it or the leader has compacted
// its log, or when new entries that reuse the lost ones' term have reached the node's index. A node that
// joined after the copy was made is no longer a member, and never hears from the leader.

const (
	// maxCheckAge is how long a passed check lets a node confirm changes. A running node checks every
	// freshnessInterval, and voters need longer than this to boot from another disk and hold an election.
	maxCheckAge = 2 * time.Second

	// checkTimeout limits a check for which a caller waits.
	checkTimeout = 2 * time.Second
)

// latestCheck is the result of the comparison with a read index that began last.
type latestCheck struct {
	mu     sync.Mutex
	began  time.Time
	passed bool
}

func (c *latestCheck) record(began time.Time, passed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !began.Before(c.began) {
		c.began, c.passed = began, passed
	}
}

func (c *latestCheck) passedRecently() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.passed && freshness.Since(c.began) <= maxCheckAge
}

// CheckReadIndex calls request, which must obtain a new read index from the leader, and returns its
// result. If this node had already applied a later entry, the leader has lost committed entries. The
// node then stops with [store.ErrIntegrity], and [Open] refuses its data directory.
func (n *Node) CheckReadIndex(request func() (uint64, error)) (uint64, error) {
	began, applied := time.Now(), n.Image().Index
	index, err := request()
	if err == nil && applied > index {
		err = n.stopAhead(applied)
	}
	n.aheadCheck.record(began, err == nil && n.followsLeader())
	return index, err
}

// followsLeader reports whether the last applied entry is of the current term. A low enough index
// proves nothing by itself: the leader may have filled the lost indexes, and not have sent them yet.
func (n *Node) followsLeader() bool { return n.Image().Term >= n.raft().CurrentTerm() }

// CheckNotAhead returns nil if this node's state is known to be a part of its leader's. Only then does
// a log index tell whether the node has a change. It contacts the leader unless the latest
// [Node.CheckReadIndex] has passed, and began within the last two seconds.
func (n *Node) CheckNotAhead(ctx context.Context) error {
	if n.aheadCheck.passedRecently() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if _, err := n.askReadIndex(ctx); err != nil {
		return err
	}
	if !n.followsLeader() {
		return store.Errorf(store.CodeUnavailable, "node %s has not applied an entry of the current leader yet", n.self.Name)
	}
	return nil
}

// guardedLog stops the node instead of replacing entries that it has applied.
type guardedLog struct {
	haltingLog
	node *Node
}

// DeleteRange implements raft.LogStore. Compaction and the installation of a snapshot delete from the
// first entry on, so any other range conflicts with the leader's log.
func (l guardedLog) DeleteRange(min, max uint64) error {
	applied := l.node.Image()
	first, err := l.FirstIndex()
	conflicts := err == nil && first > 0 && first < min
	if conflicts && min <= applied.Index {
		// After an interrupted installation of a snapshot, the log may still have a deposed leader's
		// entries below the applied index. Those were never applied, and must be replaced.
		var entry raft.Log
		if l.GetLog(applied.Index, &entry) == nil && entry.Term == applied.Term {
			return l.node.stopAhead(applied.Index)
		}
	}
	return l.haltingLog.DeleteRange(min, max)
}

// stopAhead stops the node, because the leader lacks the applied entry at index.
func (n *Node) stopAhead(index uint64) error {
	err := n.aheadError(fmt.Sprintf("the leader lacks log entry %d, which this node has applied", index))
	if n.Stopping() { // the data directory may be unlocked already
		return err
	}
	n.markedAhead.Do(func() { n.saveStopMarker(nodedir.AheadFile, stopRecord{Index: index}) })
	n.fail(err)
	return err
}

func (n *Node) aheadError(finding string) error {
	return store.Errorf(store.CodeIntegrity, "%s: some members were probably reverted to an older copy of their disks",
		finding).
		WithHint("keep this data directory: it may have the only copy of acknowledged changes, such as revocations\n"+
			"stop all members, and compare their directories: cpctl recover plan --dir %s --dir OTHER_DIR\n"+
			"recover from a member that was not reverted, which may not be this one\n"+
			"see: docs/reference/recovery.md#revert-to-a-disk-snapshot\n"+
			"to overrule this and start the node, which may erase those changes: rm %s",
			store.ShellWord(n.dir.Path), store.ShellWord(n.dir.File(nodedir.AheadFile)))
}
