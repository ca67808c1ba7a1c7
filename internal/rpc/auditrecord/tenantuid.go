package auditrecord

import (
	"cmp"
	"context"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/auditlines"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

// EventTenantUID returns the uid of the tenant that an event belongs to in the current state. It
// is empty if the event concerns no tenant.
func (w *Writer) EventTenantUID(e *audit.Event) string {
	slug := auditlines.Owner(e.Actor, e.Target)
	if slug == "" {
		return ""
	}

	img := w.Node.Image()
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
func (w *Writer) concludeTenantUID(ctx context.Context, e *audit.Event) {
	before, after := e.TenantUID, w.EventTenantUID(e)
	switch {
	case after == "":
	case e.Result == audit.Replayed && !w.documents.HadSlug(ctx, w.Node.Image(), auditlines.Owner(e.Actor, e.Target), e.Revision):
		e.TenantUID = history.UnknownTenant
	case before == "" || before == history.UnknownTenant:
		e.TenantUID = after
	case after != before && after != history.UnknownTenant:
		e.TenantUID = history.UnknownTenant
	}
}
