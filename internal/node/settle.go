package node

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// A new node replays the cluster's past, and so does a member that has lost raft/committed. Such a
// state may contain revoked keys, and may predate the node's cluster key and its CA. The node therefore
// neither serves it nor compares its credentials with it. It begins to do both when it settles, which
// requires a state that
//
//   - is at least as recent as any that the node has served, and
//   - includes the node's admission to the Raft configuration.
//
// The record of the node's certificate would not prove enough. If an enrollment is retried, the node
// gets the cluster key of that later time. It asks for admission only after it has saved the key.

// settleInterval is the delay between checks while the state does not change. Raft deletes an outdated
// log only after a snapshot's state has become visible, so the configuration can change by itself.
const settleInterval = 100 * time.Millisecond

// checkSettled returns an error that explains why the node has not settled yet, or nil if it has.
func (n *Node) checkSettled() error {
	switch {
	case n.settled.Load():
		return nil
	case n.newcomer:
		return store.Errorf(store.CodeUnavailable, "node %s is joining the cluster, and has not caught up yet",
			n.self.Name)
	}
	return store.Errorf(store.CodeUnavailable, "node %s must contact a leader first: it cannot verify that it has reapplied all the changes that it had before its restart",
		n.self.Name)
}

// noteApplied records that the state includes a Raft configuration.
func (n *Node) noteApplied(c raft.Configuration) {
	isSelf := func(s raft.Server) bool { return string(s.ID) == n.self.NodeID }
	n.admitted = n.admitted || slices.ContainsFunc(c.Servers, isSelf)
}

// settleWhenReady examines each new state until the node has settled or ctx is done.
func (n *Node) settleWhenReady(ctx context.Context) error {
	for !n.settled.Load() && ctx.Err() == nil {
		img := n.Image()
		if err := n.ownCertificate.CheckCluster(img); err != nil { // another cluster's log would never admit this node
			return err
		}
		members, err := n.logs.Membership()
		if err != nil {
			return err
		}
		if members.Index <= img.Index {
			n.noteApplied(members.Configuration)
		}
		if n.admitted && n.caughtUp() {
			return n.settle()
		}

		brief, cancel := context.WithTimeout(ctx, settleInterval)
		_ = n.fsm.Wait(brief, img.Index+1) // check again in either case
		cancel()
	}
	return nil
}

// recordCommitted writes a log index to raft/committed before the state at that index becomes visible. Until
// [Node.settle] has run, it only remembers the value, because the node may have served a higher
// index before it restarted. If the lower index were written, the next start would mistake it for
// the highest one ever served.
func (n *Node) recordCommitted(c publish.Committed) error {
	n.settling.Lock()
	defer n.settling.Unlock()
	if !n.settled.Load() {
		n.pendingCommitted = c
		return nil
	}
	return n.committed.Write(c)
}

// settle checks the node's credentials against the state, and then enables reads and publishing. From
// then on, raft/committed is kept up to date.
func (n *Node) settle() error {
	n.settling.Lock()
	defer n.settling.Unlock()

	img := n.fsm.Image()
	if err := n.Keys.Check(img); err != nil {
		return err
	}
	if err := n.ownCertificate.CheckCA(img); err != nil {
		return err
	}

	c := n.pendingCommitted // may describe an image that is about to become visible
	if c.Index < img.Index {
		c = publish.Committed{Index: img.Index, Term: img.Term, Digest: img.StateDigest(), ClusterID: n.self.ClusterID}
	}
	if c.Index > 0 {
		if err := n.committed.Write(c); err != nil {
			return diskspace.Explain(fsm.ErrMarker, err, n.dir.File("raft"))
		}
	}
	n.files.Start(img)
	n.settled.Store(true)
	return nil
}

// caughtUp reports whether the state is at least as recent as any that this node served before it
// restarted, without relying on raft/committed. Every entry that the node served was in its log or
// snapshot at startup, and was committed before any entry of a later term.
func (n *Node) caughtUp() bool {
	img := n.Image()
	return img.Index >= n.lastEntryAtStart.index || (img.Index > n.startIndex && img.Term > n.lastEntryAtStart.term)
}
