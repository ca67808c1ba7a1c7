package applier

import (
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// expiredCertificateMemory is how long the record of an expired certificate is kept, in
// microseconds. A node whose clock is behind must still find out that the certificate
// is revoked.
const expiredCertificateMemory = 24 * 60 * 60 * 1_000_000

// recordCertificate applies sys.cert: a certificate was issued.
func (ch *change) recordCertificate(c mutation.Certificate) error {
	if err := ch.checkCertificate(c); err != nil {
		return err
	}
	return ch.storeCertificate(c)
}

// checkCertificate checks that a certificate may be issued. No other node with a valid
// certificate may have the same name. The node must not be removed, and a renewal must
// continue a line of certificates that is not revoked.
func (ch *change) checkCertificate(c mutation.Certificate) error {
	if ch.Get(CertPath(c.Serial)) != nil {
		return store.Errorf(store.CodeExists, "certificate %s is on record already", c.Serial)
	}

	known := c.Line == ""
	for other := range ch.certificates() {
		if !other.Revoked && other.Role == c.Role && other.Name == c.Name && other.NodeID != c.NodeID {
			return store.Errorf(store.CodeExists, "a %s named %q is in the cluster already", c.Role, c.Name).
				WithHint("choose another --name, or remove the old one: cpctl cluster remove %s", c.Name)
		}
		if other.Removed() && other.NodeID == c.NodeID {
			return store.Errorf(store.CodeDenied, "node %q was removed from this cluster: %s", c.NodeID, other.Why).
				WithHint("a removed node comes back with an empty data directory, under a new id")
		}
		if c.Line == "" || other.LineOf() != c.Line {
			continue
		}

		known = true
		if other.Revoked {
			return store.Errorf(store.CodeDenied, "certificate %s %s", other.Serial, other.Fate()).
				WithHint("log in again with a new token")
		}
		if other.TenantUID != "" && other.TenantUID != ch.TenantUID(other.Tenant) {
			return FormerTenant("certificate "+other.Serial, other.Tenant)
		}
	}

	if !known {
		return store.Errorf(store.CodeDenied, "certificate %s is not on record; what it was renewed from is not known", c.Line)
	}
	return nil
}

// storeCertificate stores the record of a certificate and deletes expired records.
func (ch *change) storeCertificate(c mutation.Certificate) error {
	c.TenantUID = ch.bindingUID(c.Tenant)
	if err := ch.PutSystem(CertPath(c.Serial), c); err != nil {
		return err
	}
	ch.deleteExpiredCertificates(min(ch.Time, c.IssuedAt))
	return nil
}

// deleteExpiredCertificates deletes the records of certificates that expired a while
// ago. It keeps the newest of each node for ever: it says who the node is, or that it
// was removed.
//
// now is a time of the clock with which certificates are signed. Command time would not
// do: it never goes back, so after a leader whose clock was far ahead it would be later
// than the end of today's certificates.
func (ch *change) deleteExpiredCertificates(now store.Time) {
	newest := map[string]mutation.Certificate{} // by node id
	var old []mutation.Certificate
	for c := range ch.certificates() {
		if c.NodeID != "" {
			if n, ok := newest[c.NodeID]; !ok || Newer(c, n) {
				newest[c.NodeID] = c
			}
		}
		if c.NotAfter+expiredCertificateMemory < now {
			old = append(old, c)
		}
	}

	for _, c := range old {
		if newest[c.NodeID].Serial != c.Serial {
			ch.DeleteSystem(CertPath(c.Serial))
		}
	}
}

// Newer reports whether a was issued after b. Both belong to the same holder.
func Newer(a, b mutation.Certificate) bool {
	return a.IssuedAt > b.IssuedAt || a.IssuedAt == b.IssuedAt && a.Serial > b.Serial
}

// revokeCertificates applies sys.revoke: it revokes every certificate of a node, or of
// a line of renewals.
func (ch *change) revokeCertificates(r mutation.Revoke) error {
	var found []mutation.Certificate
	for c := range ch.certificates() {
		switch {
		case r.Line != "" && c.LineOf() == r.Line && !c.Revoked,
			r.Line == "" && c.NodeID == r.NodeID && (!c.Revoked || c.LineRevoked):
			found = append(found, c)
		}
	}

	if r.Line == "" { // the removal of the node is complete
		if err := ch.deleteLeave(r.NodeID); err != nil {
			return err
		}
	}
	return ch.revoke(found, r.Line != "", r.Why)
}

// revoke marks certificates as revoked; line says that their nodes, if any, are not removed.
func (ch *change) revoke(certificates []mutation.Certificate, line bool, why string) error {
	for _, c := range certificates {
		c.Revoked = true
		c.LineRevoked = line
		c.Why = why
		if err := ch.PutSystem(CertPath(c.Serial), c); err != nil {
			return err
		}
	}
	return nil
}

// revokeTenantBindings revokes the certificates and tokens that are bound to a deleted
// tenant. Another tenant may get the same slug, and they must not be valid for it.
func (ch *change) revokeTenantBindings(slug string) error {
	var certs []mutation.Certificate
	for c := range ch.certificates() {
		if c.Tenant == slug && !c.Revoked {
			certs = append(certs, c)
		}
	}

	if err := ch.revoke(certs, true, "tenant "+slug+" was deleted by "+ch.Actor); err != nil {
		return err
	}

	var tokens []mutation.TokenRecord
	for t := range records[mutation.TokenRecord](ch, TokensPrefix) {
		if t.Tenant == slug && t.UsedAt == 0 && t.RevokedAt == 0 {
			tokens = append(tokens, t)
		}
	}

	for _, t := range tokens {
		t.RevokedAt = ch.Time
		t.RevokedBy = ch.Actor
		if err := ch.PutSystem(TokenPath(t.ID), t); err != nil {
			return err
		}
	}

	return nil
}
