package auditlogs

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// heldCopies lists this node's copies of other members' audit logs. A copy that this node is still
// updating from its source is current, so it is reported as complete.
func (s *Service) heldCopies() ([]audit.Copy, error) {
	copies, ok := s.record.Recorder.(copyStore)
	if !ok {
		return nil, nil
	}

	// Get the IDs of the logs that are still being copied before listing the copies. In the opposite
	// order, a copy that finishes in between would be reported as incomplete.
	followed := s.followed.ids()
	held, err := copies.Copies()
	for i := range held {
		held[i].Complete = held[i].Complete || (followed[held[i].ID] && !held[i].Damaged)
	}
	return held, err
}

// formerMembers lists the removed nodes, each with the member that has the best copy of its audit
// log. The parameter own lists this node's copies. Querying the other members is slow if one of them
// is down, so that is done only if askAll is set or this node lacks a copy.
func (s *Service) formerMembers(ctx context.Context, by local.Caller, own []audit.Copy, askAll bool) []cluster.FormerMember {
	members := s.Node.Members()
	removed := s.removedNodes(members)

	lacksCopy := slices.ContainsFunc(removed, func(c mutation.Certificate) bool {
		return !copyOf(own, c.NodeID).Complete
	})
	answers, _ := local.AskEach(members, func(m cluster.Member) (none cluster.AuditAnswer, err error) {
		if m.ID == s.Node.ID() {
			return cluster.AuditAnswer{Copies: own, Removals: s.removalTimes(removed, own)}, nil
		}
		if needed := lacksCopy || (askAll && len(removed) > 0); !needed {
			return none, nil
		}
		ctx, cancel := context.WithTimeout(ctx, reachTimeout)
		defer cancel()
		r, err := local.Call(ctx, s, m, PeerAudit, &by.Actor, cluster.AuditRequest{End: true, Removals: true})
		if err != nil || r == nil {
			return none, err
		}
		return *r, nil
	})

	var former []cluster.FormerMember
	for _, node := range removed {
		f := cluster.FormerMember{ID: node.NodeID, Name: node.Name, Expires: node.NotAfter.Std()}
		if by.Tenant == "" { // hidden from tenant-bound callers, because the removal reason names an admin
			f.Why = node.Why
		}

		var best audit.Copy
		for i, m := range members {
			at, ok := answers[i].Removals[f.ID]
			earliest := f.Removed.IsZero() || at.Before(f.Removed)
			if ok && earliest {
				f.Removed = at
			}
			c := copyOf(answers[i].Copies, f.ID)
			if c.Last == 0 && !c.Damaged {
				continue
			}
			holder := cluster.MemberName{Name: m.Name, ID: m.ID}
			f.Holders = append(f.Holders, holder)
			if f.Holder == nil || isBetterCopy(c, best) {
				best, f.Holder = c, &holder
			}
		}
		f.Last = best.Last
		if !best.Complete {
			f.MissingAfter, f.Damaged = best.Until, best.Damaged
		}
		former = append(former, f)
	}
	return former
}

// isBetterCopy prefers intact copies, then complete ones, then longer ones.
func isBetterCopy(c, than audit.Copy) bool {
	switch {
	case c.Damaged != than.Damaged:
		return than.Damaged
	case c.Complete != than.Complete:
		return c.Complete
	}
	return c.Last > than.Last
}

// removedNodes returns the last certificate of each former member, newest first. The state keeps the
// last certificate of every node forever.
func (s *Service) removedNodes(members []cluster.Member) []mutation.Certificate {
	img := s.Node.Image()
	newest := map[string]mutation.Certificate{}
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		ofNode := img.System(doc.Path, &c) && c.NodeID != ""
		if ofNode && applier.Newer(c, newest[c.NodeID]) {
			newest[c.NodeID] = c
		}
	}
	for _, m := range members {
		delete(newest, m.ID)
	}

	var leaving mutation.LeavingNodes
	img.System(applier.LeavingPath, &leaving)
	var removed []mutation.Certificate
	newestFirst := func(a, b mutation.Certificate) int { return cmp.Compare(b.IssuedAt, a.IssuedAt) }
	for _, c := range slices.SortedFunc(maps.Values(newest), newestFirst) {
		if decision := leaving.Of(c.NodeID); decision != nil {
			c.Why = decision.Why
		} else if !c.Removed() { // the node is not a member yet because it is still joining
			continue
		}
		removed = append(removed, c)
	}
	return removed
}
