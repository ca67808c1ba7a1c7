package status

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// Health reports whether a write through this node would currently succeed. That requires a leader
// that accepts writes, an up-to-date state on this node, and a working audit log if one is required.
// A failure to publish files does not prevent writes and is reported separately.
//
// A node that is configured to join another cluster is not ready either, unless it has tenants, in
// which case it may be the real cluster after a recovery.
func (s *Service) Health(ctx context.Context, by local.Caller, _ struct{}) (*cluster.HealthAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	h := &cluster.HealthAnswer{Node: s.Node.Name()}
	index, err := s.ready(ctx, by)
	// Look up the leader only after catching up, because its name comes from the replicated state.
	if m, known := s.Node.Leader(); known {
		h.Leader = s.Node.NameOf(m.ID)
	}
	h.Warning = s.Node.OtherCluster()
	if h.Warning != "" && s.Node.Image().Counts().Tenants == 0 {
		h.Reason = h.Warning
		return h, nil
	}
	if err != nil {
		h.Reason = err.Error()
		return h, nil
	}

	h.Ready, h.Index = true, index
	h.PromotionPending = s.awaitsPromotion()
	mayViewMembers := access.Check(by.Actor, access.Status, "") == nil
	switch progress := s.Node.Progress(); {
	case progress.Degraded:
		if err := s.Node.WaitPublished(ctx, index); err != nil { // does not block while the node is degraded
			h.Files = "the node cannot write them"
			if mayViewMembers { // the error may name another tenant's file
				h.Files = err.Error()
			}
		}
	case progress.Published == 0:
		// A new node begins to publish only now, and scripts read its files as soon as it is ready.
		brief, cancel := context.WithTimeout(ctx, local.ProbeTimeout/2)
		defer cancel()
		if s.Node.WaitPublished(brief, index) != nil { // readiness does not depend on the files
			h.Files = "the node is still writing or verifying them, so they may be missing"
		}
	}
	if mayViewMembers {
		h.Lost = strings.Join(s.lostMembers(), ",")
	}
	return h, nil
}

// lostMembers returns the sorted names of the members that have missed this node's latest poll. It sends no
// request, because readiness probes use the same check, and a distant or hung member must not delay them.
func (s *Service) lostMembers() (names []string) {
	for _, m := range s.Node.Members() {
		if s.Node.MissedPoll(m.ID) {
			names = append(names, cmp.Or(m.Name, m.ID))
		}
	}
	slices.Sort(names)
	return names
}

// awaitsPromotion reports whether this node is a non-voter whose newest certificate is that of a voter.
func (s *Service) awaitsPromotion() bool {
	self := s.Node.ID()
	if slices.ContainsFunc(s.Node.Members(), func(m cluster.Member) bool { return m.ID == self && m.Voter }) {
		return false
	}

	var newest mutation.Certificate
	img := s.Node.Image()
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if img.System(doc.Path, &c) && c.NodeID == self && (newest.NodeID == "" || applier.Newer(c, newest)) {
			newest = c
		}
	}
	return newest.Voter
}

// ready returns the leader's read index, or an error if a write would currently fail.
func (s *Service) ready(ctx context.Context, by local.Caller) (uint64, error) {
	if s.record.Enabled() {
		if err := s.record.Recordable(); err != nil {
			return 0, err
		}
	}
	index, err := local.CheckedIndex(ctx, s, by, PeerReady)
	if err != nil {
		return 0, err
	}
	return index, s.Node.WaitApplied(ctx, index)
}

// readyHere runs on the leader. It returns the read index, or an error if a write would currently
// fail.
func (s *Service) readyHere(ctx context.Context, by local.Caller, _ struct{}) (uint64, error) {
	return s.Node.Ready(ctx, by.Actor)
}
