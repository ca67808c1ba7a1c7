package applier

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// createClient applies client.create.
func (ex *execution) createClient(m *mutation.Mutation) error {
	t, _, err := ex.tenant(m.Tenant)
	if err != nil {
		return err
	}
	if err := store.CheckClientID(m.Name); err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}
	if ex.Get(store.ClientPath(m.Tenant, m.Name)) != nil {
		return store.Errorf(store.CodeExists, "client %q already exists in tenant %q", m.Name, m.Tenant)
	}

	d, err := ex.clientDocument(m, t, nil)
	registered := err == nil && d.Head.(*store.ClientHead).Registered
	// If the quota is exceeded, report that instead of any validation error, because all cpctl
	// versions must return the same error code.
	if full := ex.checkClientQuota(t, registered); full != nil {
		return full
	}
	if err != nil {
		return err
	}

	ex.recordChange(m.Ref())
	return ex.Clients(m.Tenant).Upsert(d)
}

// checkClientQuota returns an error if the tenant has reached its client quota. Clients registered
// over HTTP have a separate quota, so that anonymous callers cannot use up the operators' quota.
func (ex *execution) checkClientQuota(t *store.Tenant, registered bool) error {
	own, others := ex.countClients(t.Slug)
	switch {
	case registered && others >= t.Quotas.MaxRegisteredClients:
		return quotaError(t.Slug, "registered client", others, t.Quotas.MaxRegisteredClients)
	case !registered && own >= t.Quotas.MaxClients:
		return quotaError(t.Slug, "client", own, t.Quotas.MaxClients)
	}
	return nil
}

// countClients returns the number of a tenant's clients that were created by operators and the
// number that were registered over HTTP.
func (ex *execution) countClients(slug string) (own, registered int) {
	registered = ex.Count(slug, "registered")
	return ex.Count(slug, kinds.Client) - registered, registered
}

// updateClient applies client.update.
func (ex *execution) updateClient(m *mutation.Mutation) error {
	t, _, err := ex.tenant(m.Tenant)
	if err != nil {
		return err
	}

	old, err := ex.Clients(m.Tenant).Get(m.Name)
	if err != nil {
		return err
	}
	if err := checkRevision(m.Ref(), old, m); err != nil {
		return err
	}

	d, err := ex.clientDocument(m, t, old)
	if err != nil {
		return err
	}

	ex.recordChange(m.Ref())
	return ex.Clients(m.Tenant).Upsert(d)
}

// deleteClient applies client.delete.
func (ex *execution) deleteClient(m *mutation.Mutation) error {
	if _, _, err := ex.tenant(m.Tenant); err != nil {
		return err
	}

	old, err := ex.Clients(m.Tenant).Get(m.Name)
	if err != nil {
		return err
	}
	if m.Flags&mutation.Expected != 0 {
		if err := checkRevision(m.Ref(), old, m); err != nil {
			return err
		}
	}
	ex.recordChange(m.Ref())
	return ex.Clients(m.Tenant).Delete(m.Name)
}

// clientDocument decodes the payload and validates it against the tenant's policy and scopes. The
// error lists every violation.
func (ex *execution) clientDocument(m *mutation.Mutation, t *store.Tenant, old *store.Doc) (*store.Doc, error) {
	d, err := ex.decodePayload(m.Ref(), m, old)
	if err != nil {
		return nil, err
	}

	h := d.Head.(*store.ClientHead)
	if h.Tenant != m.Tenant || h.ClientID != m.Name {
		return nil, store.Errorf(store.CodeInternal, "the payload for %s describes a different client", m.Ref())
	}

	var fieldErrors []store.Field
	if refusal, ok := store.CheckClientPolicy(clientForPolicy(h), t).(*store.Error); ok {
		fieldErrors = refusal.Fields
	}
	fieldErrors = append(fieldErrors, ex.missingScopes(m.Tenant, "scopes", h.Scopes)...)
	if len(fieldErrors) > 0 {
		return nil, store.Invalid(fmt.Sprintf("client %q", m.Name), fieldErrors)
	}
	return d, nil
}

// MissingScopes returns a field error for each of scopes that does not exist in the tenant.
func MissingScopes(img *store.Image, slug, field string, scopes []string) []store.Field {
	return (&execution{Tx: img.Overlay()}).missingScopes(slug, field, scopes)
}

// missingScopes returns a field error for each of scopes that does not exist in the tenant.
func (ex *execution) missingScopes(slug, field string, scopes []string) []store.Field {
	var fieldErrors []store.Field
	var exist []string // loaded at the first missing scope, to suggest similar names
	for i, s := range scopes {
		if ex.Get(store.ScopePath(slug, s)) != nil {
			continue
		}
		if exist == nil {
			for d := range ex.Scopes(slug).List() {
				exist = append(exist, d.Head.(*store.ScopeHead).Name)
			}
		}
		message := fmt.Sprintf("scope %q does not exist in tenant %q", s, slug)
		if near := store.Suggest(s, exist); near != "" {
			message += fmt.Sprintf("; did you mean %q?", near)
		}
		fieldErrors = append(fieldErrors, store.Field{Path: fmt.Sprintf("%s[%d]", field, i), Message: message})
	}

	return fieldErrors
}

// clientForPolicy returns a client with only the fields that a tenant's policy restricts.
func clientForPolicy(h *store.ClientHead) *store.Client {
	return &store.Client{
		Tenant:                  h.Tenant,
		ClientID:                h.ClientID,
		GrantTypes:              h.GrantTypes,
		TokenEndpointAuthMethod: h.TokenEndpointAuthMethod,
		RequirePKCE:             h.RequirePKCE,
		AccessTokenTTL:          h.AccessTokenTTL,
		IDTokenTTL:              h.IDTokenTTL,
		RefreshTokenTTL:         h.RefreshTokenTTL,
	}
}

// quotaError returns the error for a tenant that has reached its quota.
func quotaError(slug, noun string, have, limit int) error {
	return store.Errorf(store.CodeRefused, "tenant %q has %s and has reached its quota of %d",
		slug, plural(have, noun), limit).
		WithHint("raise the quota: cpctl tenant update %s --set quotas.max_%ss=N",
			store.ShellWord(slug), store.ShellWord(strings.ReplaceAll(noun, " ", "_")))
}
