package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"

	"github.com/cpctl/cpctl/internal/activity/auditlines"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/member/fullnode"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file determines which tenant an audit record or history entry belongs to. The slug is not
// enough, because after a deletion or a restore a different tenant may have the same slug.

// baseline returns the data that the node uses to attribute records without a tenant UID to
// tenants, or nil if it has none.
func (s *Server) baseline() *history.Baseline {
	if node, ok := s.node.(fullnode.Baseline); ok {
		return node.TenantBaseline()
	}
	return nil
}

// boundTenant returns the caller's tenant in img, or nil if the caller is not bound to a tenant. If
// img lacks the tenant, the result has an empty UID and matches no record that has a UID.
func (s *Server) boundTenant(img *store.Image, by access.Actor) (*store.Tenant, error) {
	if by.Tenant == "" {
		return nil, nil
	}

	// Replacing a tenant revokes its certificates. The node's state is at least as new as img, so a
	// certificate that is still valid cannot belong to an earlier tenant with this slug.
	if why, _ := s.node.Farewell(by.Serial, ""); why != nil {
		return nil, why
	}
	doc := img.Get(store.TenantPath(by.Tenant))
	if doc == nil {
		return &store.Tenant{Slug: by.Tenant}, nil
	}
	return doc.Head.(*store.Tenant), nil
}

// eventTenantUID returns the uid of the tenant that an event belongs to in the current state. It
// is empty if the event concerns no tenant.
func (s *Server) eventTenantUID(e *audit.Event) string {
	slug := auditlines.Owner(e.Actor, e.Target)
	if slug == "" {
		return ""
	}

	img := s.node.Image()
	if e.Serial != "" && auditlines.TenantOfActor(e.Actor) != "" {
		// Check the certificate, because only a valid one is certain to belong to the tenant that
		// currently has the slug.
		var cert mutation.Certificate
		known := img.System(applier.CertPath(e.Serial), &cert)
		var trust mutation.TrustStatus
		if !known && img.System(applier.TrustStatusPath(pki.TrustOfSerial(e.Serial)), &trust) {
			cert.TenantUID = trust.TenantUID
		}
		valid := known && !cert.Revoked
		if !valid || cert.TenantUID != "" {
			return cmp.Or(cert.TenantUID, history.UnknownTenant)
		}
	}
	return cmp.Or(img.TenantUID(slug), history.UnknownTenant)
}

// concludeTenantUID corrects an audit event's tenant UID after the call has finished. The call may
// have created the tenant, the tenant may have been replaced during the call, or the call may have
// been a retry of a request to an earlier tenant with the same slug.
func (s *Server) concludeTenantUID(ctx context.Context, e *audit.Event) {
	before, after := e.TenantUID, s.eventTenantUID(e)
	switch {
	case after == "":
	case e.Result == audit.Replayed && !s.hadSlug(ctx, s.node.Image(), auditlines.Owner(e.Actor, e.Target), e.Revision):
		e.TenantUID = history.UnknownTenant
	case before == "" || before == history.UnknownTenant:
		e.TenantUID = after
	case after != before && after != history.UnknownTenant:
		e.TenantUID = history.UnknownTenant
	}
}

// checkReplay rejects a request from a tenant-bound caller if its request ID was already used while
// a different tenant had the same slug. Replaying the request would reveal the other tenant's
// outcome.
func (s *Server) checkReplay(ctx context.Context, by access.Actor, id string) error {
	if by.Tenant == "" {
		return nil
	}
	img := s.node.Image()
	record := img.Request(id)
	if record == nil {
		return nil // the request is new
	}
	if img.TenantUID(by.Tenant) == "" || s.node.Good(by) != nil {
		return nil // the node will reject the caller anyway
	}
	if s.hadSlug(ctx, img, by.Tenant, record.Revision) {
		return nil
	}
	return store.Errorf(store.CodeRequestReused, "request ID %s was already used for another change", id).
		WithHint("nothing was changed; use a new request ID")
}

// hadSlug reports whether slug referred to the same tenant at the given revision as it does in img.
// The revision must belong to a request that is still in the request table.
func (s *Server) hadSlug(ctx context.Context, img *store.Image, slug string, revision uint64) bool {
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
func (s *Server) nextTenantChange(ctx context.Context, img *store.Image, slug string,
	revision uint64) (next *history.Change, known bool) {
	if s.changes == nil {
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
