package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// A removal has three steps: it is decided, by an entry of the log; the member is taken
// out of raft's configuration; its certificates are revoked. Any leader completes a removal
// that was decided.
//
// Other orders fail. If the certificates were revoked first, an unreachable voter would count: of four voters
// with one dead, no majority would remain. If the configuration came first, a crash would leave valid
// certificates.
//
// A decided removal cannot be withdrawn. An unreachable leader may have begun it, and a node that was told of
// its removal stops for good, while the others would still count on it.

// Remove takes a member out of the cluster and revokes its certificates. It is refused
// when the members that are left could not decide anything.
func (m *Members) Remove(ctx context.Context, req cluster.RemoveRequest, by access.Actor) (*cluster.Removal, error) {
	if _, err := m.mayChange(ctx, by); err != nil {
		return nil, err
	}
	if err := m.Lock(ctx); err != nil {
		return nil, err
	}
	defer m.Unlock()
	if err := m.Node.ConfirmLeadership(ctx); err != nil { // a refusal, too, has to be of the newest state
		return nil, err
	}

	removal, err := m.answerRepeatedLocked(ctx, req)
	if removal != nil || err != nil {
		return removal, err
	}

	removal, err = m.removeLocked(ctx, req, by)
	return removal, m.recordRefusal(ctx, req, by, err)
}

// removeLocked is the work of Remove.
func (m *Members) removeLocked(ctx context.Context, req cluster.RemoveRequest, by access.Actor) (*cluster.Removal, error) {
	// 1. What was decided before comes first.
	for _, leaving := range records.Leaving(m.Node.Image()).Nodes {
		if _, err := m.finishLocked(ctx, leaving); err != nil {
			m.Log.Warn("a removal that was decided is not finished yet", "name", leaving.Name, "error", err)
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
		decided := records.Leaving(m.Node.Image())
		if decided.Of(member.ID) == nil {
			if err := m.checkRemovable(all, index, member, req); err != nil {
				return nil, err
			}
			if err := m.decide(ctx, req, by.String(), leave); err != nil {
				return nil, err
			}
		}

		removal, err := m.carryOutLocked(ctx, req, mutation.Leaving{Leave: leave, Actor: by.String()})
		return removal, notFinished(member, err)
	}

	// 3. It may be a node that was enrolled and never came.
	for id, record := range records.Nodes(m.Node.Image()) {
		if (record.Name == req.Name || id == req.Name) && !record.Removed() {
			leave := mutation.Leave{NodeID: id, Name: record.Name, Why: why}
			removal := &cluster.Removal{Gone: cluster.Member{ID: id, Name: record.Name}, Voters: CountVoters(all)}
			return removal, m.decide(ctx, req, by.String(), leave)
		}
	}

	return nil, m.unknown(req.Name)
}

// checkRemovable refuses a removal that would leave a cluster which cannot decide, and
// one that was asked for when the members were others.
func (m *Members) checkRemovable(all []cluster.Member, index uint64, gone cluster.Member, req cluster.RemoveRequest) error {
	q := m.quorumWithout(all, gone)

	decidedLater := func(l mutation.Leaving) bool { return l.At > req.Decided }
	if req.Members != 0 && (req.Members != index || slices.ContainsFunc(records.Leaving(m.Node.Image()).Nodes, decidedLater)) {
		return store.Errorf(store.CodeRefused, "node %q was not removed: the members have changed since that was asked; now %s", nameOf(gone), q).
			WithHint("see: cpctl cluster members; to remove it anyway, ask again")
	}

	switch {
	case !gone.Voter:
		return nil
	case q.left() == 0:
		return store.Errorf(store.CodeRefused, "node %q is the only voter; without it there is no cluster", nameOf(gone)).
			WithHint("to end the cluster, stop its node and keep or delete the data directory")
	case !q.holds():
		return store.Errorf(store.CodeRefused, "node %q was not removed: %s", nameOf(gone), q).
			WithHint("bring the others back first, or remove those that will not come back; see: cpctl cluster status")
	case gone.ID == m.Node.ID():
		_, err := m.Handover.Choose("")
		return err
	}

	return nil
}

// decide puts a removal into the log. A node that is not in raft's configuration needs
// nothing else, and is gone with the same entry.
func (m *Members) decide(ctx context.Context, req cluster.RemoveRequest, actor string, leave mutation.Leave) error {
	change, err := records.Change(mutation.SysLeave, leave)
	if err != nil {
		return err
	}

	changes := []mutation.Mutation{change}
	if !isMember(m.Node.Members(), leave.NodeID) {
		revoke, err := records.Change(mutation.SysRevoke, revocation(leave))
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

// revocation revokes the certificates of a node that leaves.
func revocation(leave mutation.Leave) mutation.Revoke {
	return mutation.Revoke{NodeID: leave.NodeID, Name: leave.Name, Why: leave.Why}
}

// proposeRemoval proposes changes under the id of a request.
func (m *Members) proposeRemoval(ctx context.Context, req cluster.RemoveRequest, actor string, changes []mutation.Mutation) propose.Outcome {
	return m.Node.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
		c := &mutation.Command{ID: req.RequestID, Op: string(mutation.SysLeave), Actor: actor, Time: now, Level: complete.Level(m.Node.Image()), Mutations: changes}
		if req.RequestID != "" && !req.NoTime {
			c.Asked = now - store.Time(max(req.AgeUS, 0))
		}
		return c, nil
	})
}

// recordRefusal puts a refusal on record if an earlier attempt of the request may still be
// on its way. That attempt must not be carried out after its caller was told otherwise.
// It returns the answer to the request.
func (m *Members) recordRefusal(ctx context.Context, req cluster.RemoveRequest, by access.Actor, err error) error {
	var refusal *store.Error
	if !req.Again || req.RequestID == "" || !errors.As(err, &refusal) || !propose.IsFinal(refusal) {
		return err
	}

	answer, changeErr := records.Change(mutation.SysAnswer, mutation.Answered{Refusal: refusal})
	if changeErr != nil {
		return changeErr
	}

	outcome := m.proposeRemoval(ctx, req, by.String(), []mutation.Mutation{answer})
	switch {
	case outcome.Err != nil:
		return outcome.Err
	case outcome.Result.Replayed != nil:
		return propose.UnknownOutcome("the same request was answered at the same time")
	case outcome.Result.Refusal != nil: // as a rule the refusal that was just put there
		return outcome.Result.Refusal
	}

	return err
}

// notFinished is the answer to a request whose removal was decided and then met an error.
// The removal is neither done nor refused: the next leader continues it.
func notFinished(member cluster.Member, err error) error {
	if err == nil || errors.Is(err, store.ErrUnknown) {
		return err
	}

	out := store.Errorf(store.CodeUnknown, "%s node %q is removed, and it is not done yet: %s",
		errtext.OutcomeDecided, nameOf(member), strings.TrimPrefix(err.Error(), propose.NothingChanged)).
		WithHint("the leader continues it; see: cpctl cluster status")
	var typed *store.Error
	switch {
	case !errors.As(err, &typed):
		return fmt.Errorf("%w (%w)", out, err)
	case typed.Hint != "":
		return out.WithHint("%s", typed.Hint)
	}

	return out
}

// answerRepeatedLocked answers a request that was here before. It returns nil for a new
// one.
func (m *Members) answerRepeatedLocked(ctx context.Context, req cluster.RemoveRequest) (*cluster.Removal, error) {
	img := m.Node.Image()
	known := img.Request(req.RequestID)
	if req.RequestID == "" || known == nil {
		return nil, nil
	}

	// 1. It may be the id of another request, or of one that was refused.
	reused := store.Errorf(store.CodeRequestReused, "request id %s was already used for another change (%s)", req.RequestID, known.Op).
		WithHint("nothing was changed; use a new request id")
	if known.Op != string(mutation.SysLeave) {
		return nil, reused
	}
	if known.Refusal != nil {
		return nil, known.Refusal
	}

	id := strings.TrimPrefix(known.Names[0], "node/")
	gone := cluster.Member{ID: id, Name: records.Nodes(img)[id].Name}
	if gone.Name != req.Name && id != req.Name {
		return nil, reused
	}

	// 2. The removal was decided. It may not be finished.
	decided := records.Leaving(img)
	if leaving := decided.Of(id); leaving != nil {
		removal, err := m.carryOutLocked(ctx, req, *leaving)
		return removal, notFinished(gone, err)
	}

	all, _, err := m.Raft.Configuration()
	return m.removal(all, gone), err
}
