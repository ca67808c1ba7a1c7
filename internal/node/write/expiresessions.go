package write

import (
	"context"
	"crypto/sha256"
	"uuid"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// opSessionExpire is the operation that removes expired session revocations.
const opSessionExpire = "session.expire"

// ExpireSessionRevocations removes the expired session revocations of the first tenant that has any, and
// reports whether it did. A leader with a wrong clock removes nothing.
func (w *Writer) ExpireSessionRevocations() (removed bool) {
	now, off := w.Clock.Time()
	if off != 0 || w.Clock.Unjudged() {
		return false
	}
	for doc, slug := range query.Tenants(w.Node.Image()) {
		tenant := *doc.Head.(*store.Tenant)
		kept := revocation.UnexpiredSessions(tenant.SessionRevocations, store.TimeOf(now))
		if len(kept) == len(tenant.SessionRevocations) {
			continue
		}
		tenant.SetSessionRevocations(kept)
		tenant.Meta = store.Meta{CreatedAt: tenant.CreatedAt, UpdatedAt: max(tenant.CreatedAt, store.TimeOf(now)), UpdatedBy: core.System}
		m := mutation.Mutation{Kind: mutation.TenantUpdate, Tenant: slug, Base: doc.Revision, Payload: store.Encode(&tenant)}

		ctx, cancel := context.WithTimeout(context.Background(), tendTimeout)
		outcome := w.ProposeChange(ctx, func(now store.Time) (*mutation.Command, error) {
			img := w.Node.Image()
			if img.Get(doc.Path) != doc { // a restore can repeat the revision
				return nil, errNothingLeft
			}
			return &mutation.Command{ID: uuid.New().String(), Digest: sha256.Sum256(m.Payload), Op: opSessionExpire, Actor: core.System,
				Time: now, Level: prepare.Level(img), Mutations: []mutation.Mutation{m}}, nil
		})
		cancel()
		if outcome.Err != nil || outcome.Result.Refusal != nil {
			return false // keeping a revocation longer is harmless
		}
		w.Record(audit.Event{Actor: core.System, Type: opSessionExpire, Target: "tenant/" + slug, Index: outcome.Index, Revision: outcome.Result.Revision, Result: audit.OK})
		return true
	}
	return false
}
