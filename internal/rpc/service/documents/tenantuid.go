package documents

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckReplay rejects a request from a tenant-bound caller if its request ID was already used while
// a different tenant had the same slug. Replaying the request would reveal the other tenant's
// outcome.
func (s *Service) CheckReplay(ctx context.Context, by access.Actor, id string) error {
	if by.Tenant == "" {
		return nil
	}
	img := s.Node.Image()
	record := img.Request(id)
	if record == nil {
		return nil // the request is new
	}
	if img.TenantUID(by.Tenant) == "" || s.Node.CheckCertificate(by) != nil {
		return nil // the node will reject the caller anyway
	}
	if s.HadSlug(ctx, img, by.Tenant, record.Revision) {
		return nil
	}
	return store.Errorf(store.CodeRequestReused, "request ID %s was already used for another change", id).
		WithHint("nothing was changed; use a new request ID")
}

// HadSlug reports whether slug referred to the same tenant at the given revision as it does in img.
// The revision must belong to a request that is still in the request table.
func (s *Service) HadSlug(ctx context.Context, img *store.Image, slug string, revision uint64) bool {
	if revision >= img.Revision() {
		return true
	}
	doc := img.Get(store.TenantPath(slug))
	if doc == nil {
		return false
	}

	if next, known := s.nextTenantChange(ctx, img, slug, revision); known {
		var then struct {
			UID string `json:"uid"`
		}
		return next == nil || (json.Unmarshal(next.Before, &then) == nil && then.UID == img.TenantUID(slug))
	}

	// Without the history, any later restore may have replaced the tenant.
	return revision >= doc.CreateRevision && !restoredAfter(img, revision)
}

// nextTenantChange returns the first change of a tenant document after a revision, or nil if there
// was none. known is false if the history cannot tell.
func (s *Service) nextTenantChange(ctx context.Context, img *store.Image, slug string,
	revision uint64) (next *history.Change, known bool) {
	if s.Changes == nil {
		return nil, false
	}

	q := history.Query{After: history.Point{Revision: revision}, Most: 1}
	q.Objects = []string{store.Ref{Kind: kinds.Tenant, Tenant: slug}.String()}
	for {
		page, err := s.historyAt(ctx, img, q)
		switch {
		case err != nil || len(page.Holes) > 0:
			return nil, false
		case len(page.Changes) > 0:
			return &page.Changes[0], true
		case !page.More:
			return nil, true
		}
		q.After, q.Skip = page.Next, page.Skip
	}
}

// restoredAfter reports whether the request table has a restore that took effect after a revision.
func restoredAfter(img *store.Image, revision uint64) bool {
	for line := range img.RequestLines() {
		if !bytes.Contains(line, []byte(`"op":"restore"`)) { // much faster than decoding each record
			continue
		}
		var r store.Record
		if json.Unmarshal(line, &r) != nil {
			return true
		}
		if r.Refusal == nil && r.Revision > revision {
			return true
		}
	}
	return false
}
