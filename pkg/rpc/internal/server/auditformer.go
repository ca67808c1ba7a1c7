package server

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/parallel"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// heldCopies lists the logs of other members that this node has. A copy that is still being
// followed is up to date, so it is reported as complete.
func (s *Server) heldCopies() ([]audit.Copy, error) {
	copies, ok := s.record.Recorder.(copyStore)
	if !ok {
		return nil, nil
	}

	followed := s.followed.ids() // first, because following ends after the copy is marked
	held, err := copies.Copies()
	for i := range held {
		held[i].Complete = held[i].Complete || followed[held[i].ID]
	}
	return held, err
}

// formerMembers lists the nodes that were removed, each with the member that has
// the longest copy of its audit log. own are the copies that this node has.
func (s *Server) formerMembers(ctx context.Context, by Caller, own []audit.Copy) []cluster.FormerMember {
	members := s.node.Members()
	former := s.removedNodes(members)

	// Ask the others only if necessary, because one that is down delays the response.
	held := make([][]audit.Copy, len(members))
	lacksCopy := slices.ContainsFunc(former, func(f cluster.FormerMember) bool { return !copyOf(own, f.ID).Complete })
	var calls parallel.Group
	for i, m := range members {
		switch {
		case m.ID == s.node.ID():
			held[i] = own
		case lacksCopy:
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, reachTimeout)
				defer cancel()
				r, err := callPeer[cluster.AuditRequest, *cluster.AuditAnswer](ctx, s.peers, m, "Peer.Audit", &by.Actor, cluster.AuditRequest{End: true})
				if err == nil && r != nil {
					held[i] = r.Copies
				}
			})
		}
	}
	calls.Wait()

	for i := range former {
		f := &former[i]
		var best audit.Copy
		for j, m := range members {
			c := copyOf(held[j], f.ID)
			if c.Last > best.Last || c.Last == best.Last && c.Complete {
				best, f.Holder = c, &cluster.MemberName{Name: m.Name, ID: m.ID}
			}
		}
		if !best.Complete {
			f.MissingAfter = best.Until
		}
		if by.Tenant != "" { // the reason names an admin
			f.Why = ""
		}
	}
	return former
}

// removedNodes lists the nodes that are no longer members, by their last certificates, the newest
// first. The state keeps the last certificate of every node forever.
func (s *Server) removedNodes(members []cluster.Member) []cluster.FormerMember {
	img := s.node.Image()
	newest := map[string]mutation.Certificate{}
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if img.System(doc.Path, &c) && c.NodeID != "" && applier.Newer(c, newest[c.NodeID]) {
			newest[c.NodeID] = c
		}
	}
	for _, m := range members {
		delete(newest, m.ID)
	}

	var leaving mutation.LeavingNodes
	img.System(applier.LeavingPath, &leaving)
	var removed []cluster.FormerMember
	for _, c := range slices.SortedFunc(maps.Values(newest), func(a, b mutation.Certificate) int { return cmp.Compare(b.IssuedAt, a.IssuedAt) }) {
		if decision := leaving.Of(c.NodeID); decision != nil {
			c.Why = decision.Why
		} else if !c.Removed() { // it is still joining
			continue
		}
		removed = append(removed, cluster.FormerMember{ID: c.NodeID, Name: c.Name, Why: c.Why, Expires: c.NotAfter.Std()})
	}
	return removed
}
