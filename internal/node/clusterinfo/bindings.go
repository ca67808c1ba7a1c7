package clusterinfo

import (
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Bindings holds the valid certificates, tokens and trusts that are bound to a set of tenants.
type Bindings struct {
	certificates []mutation.Certificate // one per renewal chain
	tokens       []mutation.TokenRecord
	trusts       []mutation.TrustRecord // exist only at level 4, where the applier deletes them itself
}

// BindingsOf returns the bindings of the tenants for which selected returns true.
func BindingsOf(img *store.Image, now store.Time, selected func(slug string) bool) Bindings {
	var b Bindings
	lines := map[string]bool{}
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if !img.System(doc.Path, &c) || c.Tenant == "" || !selected(c.Tenant) {
			continue
		}
		if !c.Revoked && !lines[c.LineOf()] {
			lines[c.LineOf()] = true
			b.certificates = append(b.certificates, c)
		}
	}
	for doc := range img.Scan(applier.TokensPrefix) {
		var t mutation.TokenRecord
		if !img.System(doc.Path, &t) || t.Tenant == "" || !selected(t.Tenant) {
			continue
		}
		if state, _ := t.State(now); state == mutation.TokenOpen {
			b.tokens = append(b.tokens, t)
		}
	}
	for doc := range img.Scan(applier.TrustsPrefix) {
		var t mutation.TrustRecord
		if img.System(doc.Path, &t) && t.Tenant != "" && selected(t.Tenant) {
			b.trusts = append(b.trusts, t)
		}
	}
	return b
}

// Fields lists the bindings for the report of a restore.
func (b Bindings) Fields() []store.Field {
	var fields []store.Field
	for _, c := range b.certificates {
		fields = append(fields, store.Field{Object: "tenant/" + c.Tenant, Path: "certificate " + c.Serial, Message: c.Role + "/" + c.Name})
	}
	for _, t := range b.tokens {
		fields = append(fields, store.Field{Object: "tenant/" + t.Tenant, Path: "token " + t.ID, Message: t.Role + "/" + t.Name})
	}
	for _, t := range b.trusts {
		fields = append(fields, store.Field{Object: "tenant/" + t.Tenant, Path: "trust " + t.Name, Message: t.Role + "/" + t.Name})
	}
	return fields
}

// MaxRevocations is the maximum number of certificate and token revocations in one command.
const MaxRevocations = 400

// Revocations returns mutations that revoke these certificates and tokens. They work at every
// cluster level.
func (b Bindings) Revocations(actor string) ([]mutation.Mutation, error) {
	var changes []mutation.Mutation
	for _, c := range b.certificates {
		why := "tenant " + c.Tenant + " was deleted by " + actor
		m, err := NewSystemMutation(mutation.SysRevoke, mutation.Revoke{Name: c.Name, FirstSerial: c.LineOf(), Why: why})
		if err != nil {
			return nil, err
		}
		changes = append(changes, m)
	}
	for _, t := range b.tokens {
		m, err := NewSystemMutation(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: t.ID})
		if err != nil {
			return nil, err
		}
		changes = append(changes, m)
	}
	return changes, nil
}
