package leadership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Transfer transfers leadership to a voter and returns once this node has applied an entry from the
// new leader. No writes are proposed during the transfer, and the new leader has all earlier ones.
//
// req.From names the leader to replace, so that a retry after a lost response does not transfer
// leadership a second time.
func (h *Handover) Transfer(ctx context.Context, req cluster.TransferRequest, by access.Actor) (*cluster.Transferred, error) {
	if err := core.MayDo(ctx, h.Node, by, access.Members, ""); err != nil {
		return nil, err
	}

	// 1. Check whether a transfer is still needed.
	self := h.Node.Name()
	done := req.From != "" && req.From != self
	if req.Name == self || req.Name == h.Node.ID() || (req.Name == "" && done) {
		if err := h.Node.ConfirmLeadership(ctx); err != nil {
			return nil, err
		}

		img := h.Node.Image()
		answer := &cluster.Transferred{From: self, Leader: self, Term: img.Term, Index: img.Index, Changed: done}
		if done {
			answer.From = req.From
		}
		return answer, nil
	}

	if done { // a delayed request that was meant for an earlier leader
		if err := h.Node.ConfirmLeadership(ctx); err != nil {
			return nil, err
		}
		return nil, store.Errorf(store.CodeRefused, "leadership was not transferred to node %q: node %q has replaced node %q as the leader since the request", req.Name, self, req.From).
			WithHint("to transfer it anyway, run the command again: cpctl cluster transfer %s", store.ShellWord(req.Name))
	}

	// 2. Transfer leadership.
	to, err := h.Choose(req.Name)
	if err != nil {
		return nil, err
	}

	h.Log.Info("transferring leadership", "to", to.Name, "by", by.String())
	term := h.Raft.Term()
	err = h.HandTo(to)
	if err != nil && !errors.Is(err, errUnconfirmed) {
		return nil, propose.NotProposed("leadership was not transferred to node " + to.Name + ": " + err.Error())
	}

	// 3. Wait for the next leader, even if Raft has given up. A slow voter may still be writing its term.
	return h.awaitLeader(ctx, to, term)
}

// Choose returns the named voter, or the best one if name is "". It fails if that voter cannot lead.
func (h *Handover) Choose(name string) (cluster.Member, error) {
	all := h.successors()
	if name == "" {
		return h.best(all)
	}

	for _, s := range all {
		if s.Name != name && s.ID != name {
			continue
		}
		if s.unfit != "" {
			return cluster.Member{}, store.Errorf(store.CodeRefused, "node %q cannot lead: it %s", s.Name, s.unfit).
				WithHint("%s; see: cpctl cluster status", h.describeLeader())
		}
		return s.Member, nil
	}

	for _, m := range h.Node.Members() {
		if m.Name == name || m.ID == name {
			return cluster.Member{}, store.Errorf(store.CodeRefused, "node %q cannot lead: it is a non-voter", m.Name).
				WithHint("%s; see: cpctl cluster members", h.describeLeader())
		}
	}

	return cluster.Member{}, store.Errorf(store.CodeNotFound, "node %q is not a member of this cluster", name).WithHint("see: cpctl cluster members")
}

// describeLeader says who leads after a refused transfer.
func (h *Handover) describeLeader() string {
	for _, m := range h.Node.Members() {
		if progress, _ := h.followers.of(raft.ServerID(m.ID)); time.Since(progress.declined) < declinedFor {
			return fmt.Sprintf("node %q was asked to lead, and may still take over", m.Name)
		}
	}
	return fmt.Sprintf("node %q remains the leader", h.Node.Name())
}

// best returns the highest-ranked candidate for leader, or an error if it is unfit to lead.
func (h *Handover) best(all []successor) (cluster.Member, error) {
	if len(all) == 0 {
		return cluster.Member{}, store.Errorf(store.CodeRefused, "cannot transfer leadership: node %q is the only voter", h.Node.Name())
	}
	if all[0].unfit == "" {
		return all[0].Member, nil
	}

	var reasons []string
	for _, s := range all {
		reasons = append(reasons, s.Name+" "+s.unfit)
	}
	return cluster.Member{}, store.Errorf(store.CodeRefused, "no voter can take over leadership from node %q", h.Node.Name()).WithHint("%s", strings.Join(reasons, "\n"))
}

// errUnconfirmed means that Raft gave up on a transfer after it may have contacted the voter.
var errUnconfirmed = errors.New("the voter may still take over")

// HandTo transfers leadership to a voter. Within two election timeouts, it returns nil if this node
// has stepped down, or else an error.
//
// It first checks that the voter accepts entries. Raft rejects writes during a transfer, and
// repeated transfers to a stalled voter can hang forever (see [Handover.WatchTransfers]).
func (h *Handover) HandTo(m cluster.Member) error {
	end, ok := h.Begin(m.Name)
	if !ok {
		return raft.ErrLeadershipTransferInProgress
	}
	defer end()

	if err := h.awaitFollower(m); err != nil {
		return err
	}

	err := h.Raft.TransferLeadership(m)
	if err != nil && !notAsked(err) {
		h.followers.setDeclined(raft.ServerID(m.ID), time.Now())
		return fmt.Errorf("%w; %w", err, errUnconfirmed)
	}
	return err
}

// notAsked reports whether a Raft error means that the leadership transfer failed before the target
// voter was contacted.
func notAsked(err error) bool {
	never := []error{raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress, raft.ErrEnqueueTimeout, raft.ErrRaftShutdown}
	return slices.ContainsFunc(never, func(e error) bool { return errors.Is(err, e) })
}

// successionWait is how long to wait for the next leader. It allows for one extra election.
const successionWait = 5 * time.Second

// awaitLeader waits until the target of a transfer is the leader. The parameter before is the term
// in which the transfer started; the new leader's term must be later.
func (h *Handover) awaitLeader(ctx context.Context, to cluster.Member, before uint64) (*cluster.Transferred, error) {
	ctx, cancel := context.WithTimeout(ctx, successionWait)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()

	for {
		img := h.Node.Image()
		leader, known := h.Raft.Leader()
		if known && img.Term > before { // this node has applied the first entry of the next leader
			if leader.ID != to.ID {
				return nil, propose.NotProposed("node " + clusterinfo.Nodes(img)[leader.ID].Name + " was elected instead of node " + to.Name)
			}
			h.followers.setDeclined(raft.ServerID(to.ID), time.Time{}) // it may only have been slow
			return &cluster.Transferred{From: h.Node.Name(), Leader: to.Name, Term: img.Term, Index: img.Index, Changed: true}, nil
		}

		select {
		case <-tick.C:
		case <-h.Stopping:
			return nil, propose.UnknownOutcome("node " + to.Name + " was asked to lead, and this node is stopping")
		case <-ctx.Done():
			return nil, propose.UnknownOutcome("node " + to.Name + " was asked to lead, and has not taken over yet")
		}
	}
}

// BeforeStop transfers leadership to the best responsive voter before a shutdown, which spares the
// cluster an election timeout. It waits for the new leader, which may need this node's vote.
func (h *Handover) BeforeStop() {
	for _, to := range h.successors() {
		if !to.answers {
			break
		}

		term := h.Raft.Term()
		err := h.HandTo(to.Member)
		if err == nil {
			ctx, cancel := context.WithTimeout(context.Background(), 2*h.ElectionTimeout)
			_, err = h.awaitLeader(ctx, to.Member, term)
			cancel()
		}
		if err == nil || !h.Raft.IsLeader() {
			return
		}
		h.Log.Warn("failed to transfer leadership", "to", to.Name, "error", err)
	}
}
