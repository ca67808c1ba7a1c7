package prepare

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Issuers describes the tenants that a change writes or deletes. The leader uses it to keep issuers
// unique by their [store.IssuerAddress]; the applier compares only their exact text.
//
// Several commands can be in flight at once, so the result of [Issuers.Check] is reliable only
// while the caller has reserved the addresses returned by [Issuers.Addresses].
type Issuers struct {
	slugs  []string          // in the order of the change
	bySlug map[string]string // the issuer after the change; "" for a deleted tenant
	docs   []mutation.StageDoc
}

// IssuersOf returns the issuers of the tenants among docs.
func IssuersOf(docs []mutation.StageDoc) Issuers {
	all := Issuers{bySlug: map[string]string{}, docs: docs}
	for _, d := range docs {
		ref, err := store.ParsePath(d.Path)
		if err != nil || ref.Kind != kinds.Tenant {
			continue
		}
		var tenant struct {
			Issuer string `json:"issuer"`
		}
		_ = json.Unmarshal(d.Bytes, &tenant) // a deleted tenant has no document; ValidateStaged reports malformed ones
		all.slugs = append(all.slugs, ref.Tenant)
		all.bySlug[ref.Tenant] = tenant.Issuer
	}
	return all
}

// Addresses returns the addresses of the issuers.
func (i Issuers) Addresses() []string {
	var addresses []string
	for _, slug := range i.slugs {
		if issuer := i.bySlug[slug]; issuer != "" {
			addresses = append(addresses, store.IssuerAddress(issuer))
		}
	}
	return addresses
}

// Check returns an error if the change gives a tenant a new issuer that has the same normalized
// address as another tenant's issuer. Tenants that keep their issuer are not checked, so an
// existing collision does not block unrelated updates. Exact duplicates are left to the applier,
// which rejects them.
func (i Issuers) Check(img *store.Image) error {
	written := map[string][]string{} // slugs by address
	for _, slug := range i.slugs {
		address := store.IssuerAddress(i.bySlug[slug])
		written[address] = append(written[address], slug)
	}

	var errs []store.Field
	for _, slug := range i.slugs {
		issuer := i.bySlug[slug]
		if issuer == "" || issuer == storedIssuer(img, slug) || len(errs) == mutation.MaxListed {
			continue
		}
		address := store.IssuerAddress(issuer)
		other, theirs := i.collision(img, slug, img.TenantsAt(address))
		if other == "" {
			other, theirs = i.collision(img, slug, written[address])
		}
		if other != "" {
			errs = append(errs, store.Field{
				Object:  store.Ref{Kind: kinds.Tenant, Tenant: slug}.String(),
				Path:    "issuer",
				Message: fmt.Sprintf("%s would be served at the same URLs as %s, which %s %q", issuer, theirs, errtext.IssuerTaken, other),
			})
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return store.Invalid("the change", errs)
}

// collision looks among the candidates for a tenant whose issuer collides with the issuer of the
// tenant with the given slug. Two issuers collide if they differ in text but have the same
// normalized address. It compares the issuers as they will be after the change, and returns the
// first such tenant and its issuer.
func (i Issuers) collision(img *store.Image, slug string, candidates []string) (other, theirs string) {
	issuer := i.bySlug[slug]
	for _, other := range candidates {
		theirs, changed := i.bySlug[other]
		if !changed {
			theirs = storedIssuer(img, other)
		}
		if theirs == issuer && other != slug {
			break // the applier reports exact duplicates
		}
		if theirs != issuer && store.IssuerAddress(theirs) == store.IssuerAddress(issuer) {
			return other, theirs
		}
	}
	return "", ""
}

// storedIssuer returns the issuer of a tenant, or "" if the tenant does not exist.
func storedIssuer(img *store.Image, slug string) string {
	if doc := img.Get(store.TenantPath(slug)); doc != nil {
		return doc.Head.(*store.Tenant).Issuer
	}
	return ""
}

// Issuers returns the issuers of the tenants that the command creates or updates.
func (c *Completion) Issuers() Issuers {
	var docs []mutation.StageDoc
	for _, m := range c.Command.Mutations {
		if m.Kind == mutation.TenantCreate || m.Kind == mutation.TenantUpdate {
			docs = append(docs, mutation.StageDoc{Path: m.Ref().Path(), Bytes: m.Payload})
		}
	}
	return IssuersOf(docs)
}

// checkIssuer runs [Issuers.Check] for a single request and words the error for that request's
// object.
func (c *Completion) checkIssuer(img *store.Image) error {
	var invalid *store.Error
	if !errors.As(c.Issuers().Check(img), &invalid) {
		return nil
	}
	invalid.Fields[0].Object = ""
	return store.Invalid(c.Ref.String(), invalid.Fields)
}
