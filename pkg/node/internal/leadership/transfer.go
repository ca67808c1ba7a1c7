package leadership

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// Transfer hands leadership to a voter and returns when that voter leads: an entry of its own is applied
// here. New changes are not proposed during the transfer. The next leader has all earlier ones.
//
// A caller whose answer was lost asks again. From names the leader that it wanted to
// replace, so that leadership moves once.
func (h *Handover) Transfer(ctx context.Context, req cluster.TransferRequest, by access.Actor) (*cluster.Transferred, error) {
	if err := core.MayDo(ctx, h.Node, by, access.Members, ""); err != nil {
		return nil, err
	}

	// 1. Perhaps there is nothing left to do.
	self := h.Node.Name()
	done := req.From != "" && req.From != self
	if req.Name == self || req.Name == h.Node.ID() || req.Name == "" && done {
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

	if done { // the request was for an earlier leader, and has been on its way since
		if err := h.Node.ConfirmLeadership(ctx); err != nil {
			return nil, err
		}
		return nil, store.Errorf(store.CodeRefused, "leadership was not handed over to node %q: node %q leads by now, and no longer node %q, as when that was asked", req.Name, self, req.From).
			WithHint("to let it lead anyway, ask again: cpctl cluster transfer %s", req.Name)
	}

	// 2. Hand over.
	to, err := h.Choose(req.Name)
	if err != nil {
		return nil, err
	}

	h.Log.Info("handing leadership over", "to", to.Name, "by", by.String())
	term := h.Raft.Term()
	if err := h.HandTo(to); err != nil {
		return nil, propose.NotProposed("leadership was not handed over to node " + to.Name + ": " + err.Error())
	}

	return h.awaitLeader(ctx, to, term)
}

// Choose returns the voter that shall lead: the named one, or the best if name is "".
// It is an error if that voter cannot lead.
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
				WithHint("node %q leads on; see: cpctl cluster status", h.Node.Name())
		}
		return s.Member, nil
	}

	for _, m := range h.Node.Members() {
		if m.Name == name || m.ID == name {
			return cluster.Member{}, store.Errorf(store.CodeRefused, "node %q cannot lead: it has no vote", m.Name).
				WithHint("node %q leads on; see: cpctl cluster members", h.Node.Name())
		}
	}

	return cluster.Member{}, store.Errorf(store.CodeNotFound, "node %q is not a member of this cluster", name).WithHint("see: cpctl cluster members")
}

// best returns the first of the successors, if it may lead.
func (h *Handover) best(all []successor) (cluster.Member, error) {
	if len(all) == 0 {
		return cluster.Member{}, store.Errorf(store.CodeRefused, "node %q is the only voter; there is no other to hand leadership to", h.Node.Name())
	}
	if all[0].unfit == "" {
		return all[0].Member, nil
	}

	var reasons []string
	for _, s := range all {
		reasons = append(reasons, s.Name+" "+s.unfit)
	}
	return cluster.Member{}, store.Errorf(store.CodeRefused, "no voter can lead instead of node %q", h.Node.Name()).WithHint("%s", strings.Join(reasons, "\n"))
}

// HandTo lets a voter lead. It returns when this node leads no longer, or with the
// reason why it still does; within two election timeouts either way.
//
// A voter that does not take entries is not asked. Raft takes no changes while a
// transfer is under way, and one that begins behind another to such a voter may never
// end (see WatchTransfers).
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
		h.followers.declines(raft.ServerID(m.ID))
	}
	return err
}

// notAsked reports whether raft's error says that the voter was not asked to lead.
func notAsked(err error) bool {
	never := []error{raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress, raft.ErrEnqueueTimeout, raft.ErrRaftShutdown}
	return slices.ContainsFunc(never, func(e error) bool { return errors.Is(err, e) })
}

// successionWait is how long the next leader may take to begin: an election more.
const successionWait = 5 * time.Second

// awaitLeader waits until the voter leads to which leadership was handed in a term.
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
				return nil, propose.NotProposed("node " + records.Nodes(img)[leader.ID].Name + " was elected instead of node " + to.Name)
			}
			return &cluster.Transferred{From: h.Node.Name(), Leader: to.Name, Term: img.Term, Index: img.Index, Changed: true}, nil
		}

		select {
		case <-tick.C:
		case <-h.Stopping:
			return nil, propose.NotProposed("this node is stopping; leadership was handed over to node " + to.Name)
		case <-ctx.Done():
			return nil, propose.NotProposed("leadership was handed over to node " + to.Name + ", which does not lead yet")
		}
	}
}

// BeforeStop lets another voter lead before this node stops: the best one, or any that
// answers. It spares the cluster an election. It returns once another node leads,
// because this node's vote may be needed until then.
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
		h.Log.Warn("leadership was not handed over", "to", to.Name, "error", err)
	}
}
