package members

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	moveWait  = 3 * time.Second // timeout for one attempt to notify the leader
	movePause = time.Second     // delay between attempts to notify the leader
)

// KeepAddress notifies the leader if this node's address differs from the one in the Raft
// configuration. The leader verifies the new address and updates the configuration. A node that has
// moved may know no leader, because heartbeats go to its old address, so any member can forward the
// request.
//
// KeepAddress is called periodically and does not block.
func (m *Membership) KeepAddress() {
	all, _, err := m.Raft.Configuration()
	if err != nil {
		return
	}

	m.findMembers(all)

	if len(all) == 1 && !m.Raft.Leads() {
		return // this node is about to become the leader and will update the address itself
	}
	self, ok := Find(all, m.Identity.NodeID)
	if !ok || self.Address == m.Identity.Advertise || !m.telling.CompareAndSwap(false, true) {
		return
	}
	m.Node.Go(func(ctx context.Context) {
		defer m.telling.Store(false)
		m.announceAddress(all, self.Address)

		loop.Sleep(ctx, movePause)
	})
}

// announceAddress makes one attempt to notify the leader and logs any new failure.
func (m *Membership) announceAddress(all []cluster.Member, known string) {
	if m.movedAt.IsZero() {
		m.movedAt = time.Now()
		m.Log.Info("this node's address has changed; notifying the leader", "known", known, "now", m.Identity.Advertise)
	}

	err := m.notifyLeader(all)
	if err == nil {
		m.movedAt = time.Time{}
		return
	}
	if !m.untold.Changed(err) {
		return
	}

	attrs := []any{"known", known, "now", m.Identity.Advertise, "error", err}
	typed, ok := errors.AsType[*store.Error](err)
	hasLeadersHint := ok && typed.Hint != "" && !errors.Is(err, store.ErrUnavailable)
	switch {
	case !hasLeadersHint:
		attrs = append(attrs, "hint",
			"retrying; if the other members have moved too, start this node with their new addresses: --join HOST:PORT[,HOST:PORT]")
	case typed != err: // the logged error includes its hint unless it is wrapped
		attrs = append(attrs, "hint", typed.Hint)
	}
	m.Log.Warn("the cluster still uses this node's old address", attrs...)
}

var errNoMemberResponds = errors.New("no other member responds at its known address")

// notifyLeader sends this node's address to the leader, which may be this node, and falls back to the
// other members. It returns nil once a member has forwarded the address.
func (m *Membership) notifyLeader(all []cluster.Member) error {
	ctx, cancel := context.WithTimeout(context.Background(), moveWait)
	defer cancel()

	req := m.movedRequest()
	err := m.Members.Admit(ctx, req)
	if !errors.Is(err, store.ErrUnavailable) || m.Raft.Leads() || m.TellMoved == nil {
		return err
	}

	ask := all
	if leader, known := m.Raft.Leader(); known && leader.ID != m.Identity.NodeID {
		ask = append([]cluster.Member{leader}, all...)
	}
	err = errNoMemberResponds
	for _, member := range ask {
		if member.ID == m.Identity.NodeID {
			continue
		}

		e := m.TellMoved(ctx, member, req)
		if e == nil {
			return nil
		}
		if ctx.Err() == nil && (err == errNoMemberResponds || !errors.Is(e, store.ErrUnavailable)) {
			err = e
		}
	}

	return err
}

// movedRequest returns a request that announces this node's current address.
func (m *Membership) movedRequest() cluster.AdmitRequest {
	return cluster.AdmitRequest{NodeID: m.Identity.NodeID, Address: m.Identity.Advertise, Moved: true}
}
