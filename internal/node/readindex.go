package node

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadIndex returns the log index that a node must have applied to serve a linearizable read that
// starts now. It succeeds only on a leader that has applied an entry of its own term, and only
// after a quorum has confirmed its leadership.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	if _, err := n.awaitLeaderTerm(ctx); err != nil {
		return 0, err
	}
	return n.confirmations.Index(ctx, func() (index uint64, err error) {
		for err = leadership.ErrMembersChanged; err == leadership.ErrMembersChanged; { // retry with the new voters
			index, err = n.confirmIndex()
		}
		return index, err
	})
}

// NotifyCommit sends the commit index to a follower that may be waiting for it, without waiting for
// the next log entry. It does nothing unless this node is the leader.
func (n *Node) NotifyCommit(nodeID string) {
	if r := n.raftInstance.Load(); r != nil {
		r.transport.NotifyCommit(raft.ServerID(nodeID))
	}
}

// confirmIndex runs one round of leadership confirmation and returns the commit index.
func (n *Node) confirmIndex() (uint64, error) {
	r, l := n.raftInstance.Load(), n.currentTerm.Load()
	term := r.raft.CurrentTerm()
	if l == nil || r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return 0, core.ErrNotLeader // rereading the term above proves that the leader state belongs to that term
	}
	if n.Image().Term != term {
		// This node was reelected and has not applied an entry of its new term yet. Its commit index
		// may not include the entries of the previous leader.
		return 0, store.Errorf(store.CodeUnavailable, "node %s has not applied an entry of term %d yet",
			n.self.Name, term)
	}

	index := r.raft.CommitIndex()
	members := r.raft.GetConfiguration()
	if err := r.await(members.Error); err != nil {
		return 0, store.Errorf(store.CodeUnavailable, "this node is no longer the leader: %v", err)
	}

	asked := members.Configuration().Servers
	membersChanged := func() bool {
		now := r.raft.GetConfiguration()
		return now.Error() == nil && !slices.Equal(now.Configuration().Servers, asked)
	}
	if err := r.electors.Confirm(raft.ServerID(n.self.NodeID), asked, term, l.over, membersChanged); err != nil {
		return 0, err
	}
	if now := r.raft.CurrentTerm(); now != term {
		return 0, store.Errorf(store.CodeUnavailable, "the Raft term changed from %d to %d during the request",
			term, now)
	}
	return index, nil
}

// confirmLeadership checks that this node is still the leader, and waits until it has applied
// everything that was committed before the call.
func (n *Node) confirmLeadership(ctx context.Context) error {
	index, err := n.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return n.WaitApplied(ctx, index)
}
