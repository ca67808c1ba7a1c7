package members

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// carryOutLocked continues a requested removal. A node that is leaving at its own request must get
// the response first, because revoking its certificates closes its connection. FinishRemovals
// revokes them shortly afterward.
func (m *Members) carryOutLocked(ctx context.Context, req cluster.RemoveRequest, leaving mutation.Leaving) (*cluster.RemoveResult, error) {
	if req.Left {
		return m.removeFromRaftLocked(leaving)
	}
	return m.finishLocked(ctx, leaving)
}

// finishLocked completes a committed removal: it updates the Raft configuration and then revokes
// the node's certificates.
func (m *Members) finishLocked(ctx context.Context, leaving mutation.Leaving) (*cluster.RemoveResult, error) {
	removal, err := m.removeFromRaftLocked(leaving)
	if err != nil {
		return nil, err
	}

	if _, err := core.CommitSystemMutation(ctx, m.Node, leaving.Actor, mutation.SysRevoke, revocation(leaving.Leave)); err != nil {
		return nil, err
	}

	m.Log.Info("removed a member", "name", leaving.Name, "node", leaving.NodeID, "why", leaving.Why)
	return removal, m.Step("revoked")
}

// removeFromRaftLocked removes a member from the Raft configuration, if it is still in it.
func (m *Members) removeFromRaftLocked(leaving mutation.Leaving) (*cluster.RemoveResult, error) {
	all, index, err := m.Raft.Configuration()
	if err != nil {
		return nil, err
	}

	member, ok := Find(all, leaving.NodeID)
	if !ok {
		gone := cluster.Member{ID: leaving.NodeID, Name: leaving.Name}
		return m.removal(all, gone), nil
	}

	// 1. Check that the remaining voters have a quorum.
	q := m.quorumWithout(all, member)
	if member.Voter && !q.holds() { // other voters became unreachable after the removal was committed
		return nil, store.Errorf(store.CodeUnavailable, "too few voters would remain: %s", q).
			WithHint("restart the unreachable members, or remove those that are permanently lost; see: cpctl cluster status")
	}
	if member.Voter {
		if err := m.checkStored(votersWithout(all, member)); err != nil {
			return nil, store.Errorf(store.CodeUnavailable, "%v", err).
				WithHint("the removal finishes once they have caught up, or have been removed too; see: cpctl cluster status")
		}
	}

	// 2. A leader does not remove itself. It transfers leadership instead.
	if member.ID == m.Node.ID() {
		next, err := m.Handover.Choose("")
		if err == nil {
			err = m.Handover.HandTo(next)
		}
		if err != nil {
			return nil, store.Errorf(store.CodeUnavailable, "the node cannot be removed until leadership is transferred: %v", err)
		}
		return nil, store.Errorf(store.CodeUnavailable, "leadership is being transferred; the next leader will finish the removal")
	}

	// 3. Remove the member.
	if err := m.Raft.RemoveMember(member, index); err != nil {
		return nil, err
	}
	if err := m.Step("taken out"); err != nil {
		return nil, err
	}
	return &cluster.RemoveResult{Gone: member, Voters: q.left(), CanLose: q.canLose()}, nil
}

// removal returns the response for a node that is no longer a member.
func (m *Members) removal(all []cluster.Member, gone cluster.Member) *cluster.RemoveResult {
	return &cluster.RemoveResult{Gone: gone, Voters: CountVoters(all), CanLose: m.quorumWithout(all, cluster.Member{}).canLose()}
}

// FinishRemovals completes the removals that are committed but unfinished. The leader calls it
// periodically.
func (m *Members) FinishRemovals() {
	if len(clusterinfo.Leaving(m.Node.Image()).Nodes) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), autoChangeTimeout)
	defer cancel()
	if m.Lock(ctx) != nil {
		return
	}
	defer m.Unlock()

	for _, leaving := range clusterinfo.Leaving(m.Node.Image()).Nodes {
		_, err := m.finishLocked(ctx, leaving)
		if err != nil && !errors.Is(err, core.ErrNotLeader) && m.unfinished.Changed(err) {
			m.Log.Warn("the removal of a member was committed but is not finished yet", "name", leaving.Name, "error", err)
		}
	}
}
