package certs

import (
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Refusal returns an error if, in state img, a certificate is revoked, its tenant was replaced, its
// trust was deleted, or its node was removed. nodeID is empty for a user's certificate.
func Refusal(img *store.Image, serial, nodeID string) (why *store.Error, removed bool) {
	return recordRefusal(img, clusterinfo.Certificate(img, serial), serial, nodeID)
}

// recordRefusal is like [Refusal], for a caller that has already decoded the certificate's record.
func recordRefusal(img *store.Image, record mutation.Certificate, serial, nodeID string) (why *store.Error, removed bool) {
	if record.Serial == "" && nodeID == "" {
		return trustRefusal(img, serial), false
	}
	if record.Serial == "" { // the certificate is newer than the state, or the node signed it itself
		record = clusterinfo.Nodes(img)[nodeID]
	}
	if !record.Revoked {
		if record.TenantUID != "" && record.TenantUID != img.TenantUID(record.Tenant) {
			return applier.FormerTenant("certificate "+serial, record.Tenant), false
		}
		return nil, false
	}

	hint := "log in again with a new token"
	if nodeID != "" {
		hint = "a node with a revoked certificate must rejoin as a new member: stop its service, move the contents of its data directory aside, and join it again; if it is still a member, remove it first"
	}
	if record.Removed() {
		hint = "the node must rejoin as a new member: stop its service, move the contents of its data directory aside, and join it again"
	}
	return store.Errorf(store.CodeDenied, "certificate %s %s", serial, record.Fate()).WithHint("%s", hint), record.Removed()
}

// trustRefusal returns an error if a certificate is from a trust that no longer grants access.
func trustRefusal(img *store.Image, serial string) *store.Error {
	trust, known := clusterinfo.TrustOf(img, serial)
	switch {
	case !known:
		return nil
	case trust.DeletedAt != 0:
		return store.Errorf(store.CodeDenied, "certificate %s was revoked: trust %q was deleted at %s", serial, trust.Name, trust.DeletedAt).
			WithHint("log in again, with a trust that exists")
	case trust.Tenant != "" && trust.TenantUID != img.TenantUID(trust.Tenant):
		return applier.FormerTenant("trust "+trust.Name, trust.Tenant)
	}
	return nil
}

// CheckActor validates an actor's certificate against img, which must be the latest state. Actors
// that use a socket or a token have no certificate and always pass. A user's certificate must have
// a record in the state, because records are kept until after the certificate expires, or be from a
// trust in the state. A node's certificate has no record if the node signed it itself.
func CheckActor(img *store.Image, by access.Actor) error {
	if by.Serial == "" {
		return nil
	}
	record := clusterinfo.Certificate(img, by.Serial)
	if why, _ := recordRefusal(img, record, by.Serial, ""); why != nil {
		return why
	}

	if _, known := clusterinfo.TrustOf(img, by.Serial); known && by.Trust != "" {
		return nil
	}

	if record.Serial == "" && by.Role != access.Node {
		return store.Errorf(store.CodeDenied, "certificate %s of %s is unknown to this cluster", by.Serial, by).
			WithHint("log in again with a new token")
	}
	if record.Authority == "" { // signed by the node itself, or recorded before CAs had IDs
		return nil
	}
	if clusterinfo.HasAuthority(img, record.Authority) {
		return nil
	}

	return store.Errorf(store.CodeDenied, "the CA that signed certificate %s of %s was retired", by.Serial, by).
		WithHint("log in again with a new token")
}
