package server

import (
	"context"
	"slices"

	"github.com/cpctl/cpctl/internal/member/fullnode"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// health reports whether a write through this node would currently succeed. That requires a leader
// that accepts writes, an up-to-date state on this node, and a working audit log if one is required.
// A failure to publish files does not prevent writes and is reported separately.
//
// A node that is configured to join another cluster is not ready either, unless it has tenants, in
// which case it may be the real cluster after a recovery.
func (s *Server) health(ctx context.Context, by Caller, _ struct{}) (*cluster.HealthAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	h := &cluster.HealthAnswer{Node: s.node.Name()}
	index, err := s.ready(ctx, by)
	// Look up the leader only after catching up, because its name comes from the replicated state.
	if m, known := s.node.Leader(); known {
		h.Leader = s.node.NameOf(m.ID)
	}
	if node, ok := s.node.(fullnode.OtherCluster); ok {
		h.Warning = node.OtherCluster()
	}
	if h.Warning != "" && s.node.Image().Counts().Tenants == 0 {
		h.Reason = h.Warning
		return h, nil
	}
	if err != nil {
		h.Reason = err.Error()
		return h, nil
	}

	h.Ready, h.Index = true, index
	h.PromotionPending = s.awaitsPromotion()
	switch progress := s.node.Progress(); {
	case progress.Degraded:
		if err := s.node.WaitPublished(ctx, index); err != nil { // does not block while the node is degraded
			h.Files = "the node cannot write them"
			if access.Check(by.Actor, access.Status, "") == nil { // the error may name another tenant's file
				h.Files = err.Error()
			}
		}
	case progress.Published == 0:
		// A new node begins to publish only now, and scripts read its files as soon as it is ready.
		brief, cancel := context.WithTimeout(ctx, probeTimeout/2)
		defer cancel()
		if s.node.WaitPublished(brief, index) != nil { // readiness does not depend on the files
			h.Files = "the node is still writing or verifying them, so they may be missing"
		}
	}
	return h, nil
}

// awaitsPromotion reports whether this node is a non-voter whose newest certificate is that of a voter.
func (s *Server) awaitsPromotion() bool {
	self := s.node.ID()
	if slices.ContainsFunc(s.node.Members(), func(m cluster.Member) bool { return m.ID == self && m.Voter }) {
		return false
	}

	var newest mutation.Certificate
	img := s.node.Image()
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if img.System(doc.Path, &c) && c.NodeID == self && (newest.NodeID == "" || applier.Newer(c, newest)) {
			newest = c
		}
	}
	return newest.Voter
}

// ready returns the leader's read index, or an error if a write would currently fail.
func (s *Server) ready(ctx context.Context, by Caller) (uint64, error) {
	if s.hasAuditLog() {
		if err := s.record.Recordable(); err != nil {
			return 0, err
		}
	}
	index, err := s.checkedIndex(ctx, by, peerReady)
	if err != nil {
		return 0, err
	}
	return index, s.node.WaitApplied(ctx, index)
}

// readyHere runs on the leader. It returns the read index, or an error if a write would currently
// fail.
func (s *Server) readyHere(ctx context.Context, by Caller, _ struct{}) (uint64, error) {
	return s.node.Ready(ctx, by.Actor)
}
