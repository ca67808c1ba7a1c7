package certs

import (
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Refusal returns why a state refuses the holder of a certificate: it was revoked, its
// tenant was replaced, or its node was removed from the cluster. Nil: the certificate is valid, as
// far as the state knows. nodeID is empty for a person.
func Refusal(img *store.Image, serial, nodeID string) (why *store.Error, removed bool) {
	record := records.Certificate(img, serial)
	if record.Serial == "" && nodeID != "" { // newer than the state, or signed by the node itself
		record = records.Nodes(img)[nodeID]
	}
	if !record.Revoked {
		if record.TenantUID != "" && record.TenantUID != img.TenantUID(record.Tenant) {
			return applier.FormerTenant("certificate "+serial, record.Tenant), false
		}
		return nil, false
	}

	hint := "log in again with a new token"
	if nodeID != "" {
		hint = "a node whose certificate was taken back comes back with an empty data directory, as a new member; if it is a member still, remove it first"
	}
	if record.Removed() {
		hint = "it comes back with an empty data directory, as a new member"
	}
	return store.Errorf(store.CodeDenied, "certificate %s %s", serial, record.Fate()).WithHint("%s", hint), record.Removed()
}

// CheckActor returns why the certificate of an actor is not accepted, by a state that has to be the
// newest. It is nil for an actor without a certificate, who uses a socket or a token. The certificate
// of a person is on record until after its end. That of a node may not be, if the node has signed it
// itself.
func CheckActor(img *store.Image, by access.Actor) error {
	if by.Serial == "" {
		return nil
	}
	if why, _ := Refusal(img, by.Serial, ""); why != nil {
		return why
	}

	record := records.Certificate(img, by.Serial)
	if record.Serial == "" && by.Role != access.Node {
		return store.Errorf(store.CodeDenied, "certificate %s of %s is not on record in this cluster", by.Serial, by).
			WithHint("log in again with a new token")
	}
	if record.Authority == "" { // signed by the node itself, or on record since before authorities had names
		return nil
	}

	f := records.Found(img)
	for _, ca := range []string{f.CA, f.NextCA, f.OldCA} {
		if ca != "" && pki.AuthorityID([]byte(ca)) == record.Authority {
			return nil
		}
	}

	return store.Errorf(store.CodeDenied, "the authority that signed certificate %s of %s was retired", by.Serial, by).
		WithHint("log in again with a new token")
}
