package complete

import (
	"crypto/rand"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/loginreview"
	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// revokeSessions builds the command for session.revoke, which is an update of the tenant.
func (r *PendingRequest) revokeSessions(img *store.Image, now store.Time) (*Completion, error) {
	req := r.Request
	c, doc, err := r.find(img, store.Ref{Kind: kinds.Tenant, Tenant: req.Tenant})
	if err != nil {
		return nil, err
	}
	tenant, err := stored[store.Tenant](c, doc)
	if err != nil {
		return nil, err
	}

	switch {
	case req.All == (len(req.Claims) > 0):
		return nil, store.Errorf(store.CodeInvalid, "a session revocation needs either claims or all")
	case loginreview.IsPattern(req.Claims):
		return nil, store.Errorf(store.CodeInvalid, "%s would match only that exact text, because claims have no wildcards", loginreview.Rules(req.Claims)).
			WithHint("name each person or a group, or end all sessions with --all")
	}

	if !revocation.RevokeSessions(tenant, store.SessionRevocation{ID: rand.Text(), Claims: req.Claims, RevokedAt: now}) {
		return nil, store.Errorf(store.CodeRefused, "tenant %q has no room for another session revocation; nothing was changed", tenant.Slug).
			WithHint("to end everyone's sessions, which also empties the list: cpctl session revoke -t %s --all", store.ShellWord(tenant.Slug))
	}
	c.Because = "revoking sessions"
	return r.update(c, doc, tenant, &tenant.Meta, mutation.Mutation{Kind: mutation.TenantUpdate, Tenant: tenant.Slug}, now)
}

// maxLoginWarnings limits the warnings in a note, which the HTTP API sends in a header.
const maxLoginWarnings = 5

// reviewLogin rejects a new restriction without a target, and adds the warnings for a tenant's login to
// the response.
func (c *Completion) reviewLogin(img *store.Image) error {
	first := c.Command.Mutations[0]
	if first.Kind != mutation.TenantCreate && first.Kind != mutation.TenantUpdate {
		return nil
	}
	next, err := store.NewDoc(c.Ref.Path(), first.Payload)
	if err != nil {
		return err
	}

	var changed []mutation.StageDoc
	for _, m := range c.Command.Mutations {
		changed = append(changed, mutation.StageDoc{Path: m.Ref().Path(), Bytes: m.Payload})
	}
	missing, err := loginreview.MissingTargets(img.Get(next.Path), next.Head.(*store.Tenant), img, changed)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return store.Invalid(c.Ref.String(), missing)
	}

	warnings, err := loginreview.Warnings(img.Get(next.Path), next, false)
	warnings = append(loginreview.UpgradeWarnings(img.Get(next.Path), next), warnings...)
	if more := len(warnings) - maxLoginWarnings; more > 0 {
		warnings = append(warnings[:maxLoginWarnings], fmt.Sprintf("and %d more", more))
	}
	for _, warning := range warnings {
		c.addNote("warning: " + warning)
	}
	return err
}
