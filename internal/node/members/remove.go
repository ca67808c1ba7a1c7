package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Removing a member takes three steps: commit the decision to the log, remove the member from the
// Raft configuration, and revoke its certificates. If the leader fails after the first step, the
// next leader performs the remaining steps.
//
// The order matters. If the certificates were revoked first, the voter would be unreachable but
// still count toward the quorum size. For example, a cluster of four voters with one already down
// would be left with two of the three that it needs. If the configuration were changed before the
// decision is committed, a crash in between would leave the removed node with valid certificates.
//
// A committed removal cannot be canceled. A previous leader that is now unreachable may already
// have notified the node, and a node that learns of its removal stops permanently. After a
// cancellation, the other members would rely on a node that never returns.

// Remove removes a member from the cluster and revokes its certificates. It fails if the remaining
// members would have no quorum.
func (m *Members) Remove(ctx context.Context, req cluster.RemoveRequest, by access.Actor) (*cluster.RemoveResult, error) {
	if _, err := m.mayChange(ctx, by); err != nil {
		return nil, err
	}
	if err := m.Lock(ctx); err != nil {
		return nil, err
	}
	defer m.Unlock()
	if err := m.Node.ConfirmLeadership(ctx); err != nil { // even a rejection must be based on the latest state
		return nil, err
	}

	removal, err := m.answerRepeatedLocked(ctx, req)
	if removal != nil || err != nil {
		return removal, err
	}

	removal, err = m.removeLocked(ctx, req, by)
	return removal, m.recordRefusal(ctx, req, by, err)
}

// removeLocked implements Remove for a request that is not a retry.
func (m *Members) removeLocked(ctx context.Context, req cluster.RemoveRequest, by access.Actor) (*cluster.RemoveResult, error) {
	// 1. Finish earlier removals.
	for _, leaving := range clusterinfo.Leaving(m.Node.Image()).Nodes {
		if _, err := m.finishLocked(ctx, leaving); err != nil {
			m.Log.Warn("the removal of a member was committed but is not finished yet", "name", leaving.Name, "error", err)
		}
	}

	// 2. Remove a member.
	all, index, err := m.Raft.Configuration()
	if err != nil {
		return nil, err
	}

	why := mutation.Removal(by.String())
	if req.Left {
		why = mutation.Departure(by.String())
	}
	if member, ok := Find(all, req.Name); ok {
		leave := mutation.Leave{NodeID: member.ID, Name: member.Name, Why: why}
		decided := clusterinfo.Leaving(m.Node.Image())
		if decided.Of(member.ID) == nil {
			if err := m.checkRemovable(ctx, all, index, member, req); err != nil {
				return nil, err
			}
			if err := m.decide(ctx, req, by.String(), leave); err != nil {
				return nil, err
			}
		}

		removal, err := m.carryOutLocked(ctx, req, mutation.Leaving{Leave: leave, Actor: by.String()})
		return removal, notFinished(member, err)
	}

	// 3. The name may belong to a node that enrolled but never became a member.
	for id, record := range clusterinfo.Nodes(m.Node.Image()) {
		if (record.Name == req.Name || id == req.Name) && !record.Removed() {
			leave := mutation.Leave{NodeID: id, Name: record.Name, Why: why}
			removal := &cluster.RemoveResult{Gone: cluster.Member{ID: id, Name: record.Name}, Voters: CountVoters(all)}
			return removal, m.decide(ctx, req, by.String(), leave)
		}
	}

	return nil, m.unknown(req.Name)
}

// checkRemovable rejects a removal that would lose the quorum, or that was requested before the
// latest membership change.
func (m *Members) checkRemovable(ctx context.Context, all []cluster.Member, index uint64, gone cluster.Member, req cluster.RemoveRequest) error {
	q := m.quorumWithout(all, gone)

	decidedLater := func(l mutation.Leaving) bool { return l.At > req.Decided }
	if req.Members != 0 && (req.Members != index || slices.ContainsFunc(clusterinfo.Leaving(m.Node.Image()).Nodes, decidedLater)) {
		return store.Errorf(store.CodeRefused, "node %q was not removed: the membership has changed since the request; now %s", nameOf(gone), q).
			WithHint("see: cpctl cluster members; to remove it anyway, run the command again")
	}

	switch {
	case !gone.Voter:
		return nil
	case q.left() == 0:
		return store.Errorf(store.CodeRefused, "node %q is the only voter and cannot be removed", nameOf(gone)).
			WithHint("to shut down the cluster, stop the node; its data directory may hold backups")
	case !q.holds():
		return store.Errorf(store.CodeRefused, "node %q was not removed: %s", nameOf(gone), q).
			WithHint("first restart the unreachable members, or remove those that are permanently lost; see: cpctl cluster status")
	case gone.ID == m.Node.ID():
		if _, err := m.Handover.Choose(""); err != nil {
			return err
		}
	}

	return m.checkOthersStore(ctx, all, gone)
}

// decide commits a removal to the log. If the node is not in the Raft configuration, the same entry
// revokes its certificates and so completes the removal.
func (m *Members) decide(ctx context.Context, req cluster.RemoveRequest, actor string, leave mutation.Leave) error {
	change, err := clusterinfo.NewSystemMutation(mutation.SysLeave, leave)
	if err != nil {
		return err
	}

	changes := []mutation.Mutation{change}
	if !isMember(m.Node.Members(), leave.NodeID) {
		revoke, err := clusterinfo.NewSystemMutation(mutation.SysRevoke, revocation(leave))
		if err != nil {
			return err
		}
		changes = append(changes, revoke)
	}

	outcome := m.proposeRemoval(ctx, req, actor, changes)
	if outcome.Err != nil {
		return outcome.Err
	}
	if outcome.Result.Refusal != nil {
		return outcome.Result.Refusal
	}
	return notFinished(cluster.Member{ID: leave.NodeID, Name: leave.Name}, m.Step("decided"))
}

// revocation returns the payload that revokes a leaving node's certificates.
func revocation(leave mutation.Leave) mutation.Revoke {
	return mutation.Revoke{NodeID: leave.NodeID, Name: leave.Name, Why: leave.Why}
}

// proposeRemoval proposes changes as one command that carries the request's ID.
func (m *Members) proposeRemoval(ctx context.Context, req cluster.RemoveRequest, actor string, changes []mutation.Mutation) propose.Outcome {
	return m.Node.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
		c := &mutation.Command{ID: req.RequestID, Op: string(mutation.SysLeave), Actor: actor, Time: now, Level: prepare.Level(m.Node.Image()), Mutations: changes}
		if req.RequestID != "" && !req.NoTime {
			c.Asked = now - store.Time(max(req.AgeUS, 0))
		}
		return c, nil
	})
}

// recordRefusal commits the rejection of a retried request, so that a delayed earlier attempt cannot
// take effect after the caller was told that it failed. It returns the error for the caller.
func (m *Members) recordRefusal(ctx context.Context, req cluster.RemoveRequest, by access.Actor, err error) error {
	var refusal *store.Error
	if !req.Again || req.RequestID == "" || !errors.As(err, &refusal) || !propose.IsFinal(refusal) {
		return err
	}

	answer, changeErr := clusterinfo.NewSystemMutation(mutation.SysAnswer, mutation.Answered{Refusal: refusal})
	if changeErr != nil {
		return changeErr
	}

	outcome := m.proposeRemoval(ctx, req, by.String(), []mutation.Mutation{answer})
	switch {
	case outcome.Err != nil:
		return outcome.Err
	case outcome.Result.Replayed != nil:
		return propose.UnknownOutcome("another attempt of this request was processed concurrently")
	case outcome.Result.Refusal != nil: // usually the rejection that was just committed
		return outcome.Result.Refusal
	}

	return err
}

// notFinished wraps an error that occurred after a removal was committed. The removal is neither
// complete nor rejected: the next leader continues it.
func notFinished(member cluster.Member, err error) error {
	if err == nil || errors.Is(err, store.ErrUnknown) {
		return err
	}

	out := store.Errorf(store.CodeUnknown, "%s node %q will be removed, but the removal is not finished yet: %s",
		errtext.OutcomeDecided, nameOf(member), strings.TrimPrefix(err.Error(), propose.NothingChanged)).
		WithHint("the leader will finish the removal; see: cpctl cluster status")
	var typed *store.Error
	switch {
	case !errors.As(err, &typed):
		return fmt.Errorf("%w (%w)", out, err)
	case typed.Hint != "":
		return out.WithHint("%s", typed.Hint)
	}

	return out
}

// answerRepeatedLocked responds to a retry. It returns nil, nil for a new request.
func (m *Members) answerRepeatedLocked(ctx context.Context, req cluster.RemoveRequest) (*cluster.RemoveResult, error) {
	img := m.Node.Image()
	known := img.Request(req.RequestID)
	if req.RequestID == "" || known == nil {
		return nil, nil
	}

	// 1. The ID may belong to a different request, or to a rejected one.
	reused := store.Errorf(store.CodeRequestReused, "request ID %s was already used for another change (%s)", req.RequestID, known.Op).
		WithHint("nothing was changed; use a new request ID")
	if known.Op != string(mutation.SysLeave) {
		return nil, reused
	}
	if known.Refusal != nil {
		return nil, known.Refusal
	}

	id := strings.TrimPrefix(known.Names[0], "node/")
	gone := cluster.Member{ID: id, Name: clusterinfo.Nodes(img)[id].Name}
	if gone.Name != req.Name && id != req.Name {
		return nil, reused
	}

	// 2. The removal is committed, but may be unfinished.
	decided := clusterinfo.Leaving(img)
	if leaving := decided.Of(id); leaving != nil {
		removal, err := m.carryOutLocked(ctx, req, *leaving)
		return removal, notFinished(gone, err)
	}

	all, _, err := m.Raft.Configuration()
	return m.removal(all, gone), err
}
