package applier

import (
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// TokensPrefix begins the paths of token records.
	TokensPrefix = "system/tokens/"

	// MaxTokens limits the number of token records, including used, expired and revoked
	// tokens. All of them are read when a token is created or used.
	MaxTokens = 1000

	// TokenMemory is how long the record of a used, expired or revoked token is kept.
	// During that time the error for the token says why it is invalid, and a node or
	// person whose answer was lost can still get the certificate.
	TokenMemory = store.Duration(24 * time.Hour)
)

// TokenPath returns the path of the record of a token.
func TokenPath(id string) string { return TokensPrefix + id + ".json" }

// createToken applies sys.token. Repeating it changes nothing, in case the first answer
// was lost.
func (ch *change) createToken(t mutation.Token) error {
	var known mutation.TokenRecord
	if ch.System(TokenPath(t.ID), &known) {
		t.ExpiresAt = known.ExpiresAt // counted from the first request
		if known.Token == t && known.CreatedBy == ch.Actor {
			return nil
		}
		return store.Errorf(store.CodeExists, "token %s is on record already", t.ID)
	}
	if t.ExpiresAt <= ch.Time {
		return store.Errorf(store.CodeInvalid, "token %s would expire before it is made", t.ID)
	}
	if err := ch.checkBinding(t.Tenant); err != nil {
		return err
	}
	if err := ch.checkNameFree(t.Role, t.Name); err != nil {
		return err
	}

	forgotten, kept := ch.expiredTokens()
	if kept >= MaxTokens {
		return store.Errorf(store.CodeRefused, "%s are on record, which is as many as there may be", plural(kept, "token")).
			WithHint("those that are used, expired or revoked are forgotten a day later; see: cpctl token list")
	}

	ch.deleteTokens(forgotten)
	return ch.PutSystem(TokenPath(t.ID), mutation.TokenRecord{Token: t, CreatedAt: ch.Time, CreatedBy: ch.Actor, TenantUID: ch.bindingUID(t.Tenant)})
}

// revokeToken applies sys.token.revoke. A used token cannot be revoked, only its
// certificate.
func (ch *change) revokeToken(r mutation.TokenRevoke) error {
	var t mutation.TokenRecord
	if !ch.System(TokenPath(r.ID), &t) {
		return store.Errorf(store.CodeNotFound, "token %q is not on record", r.ID).WithHint("see: cpctl token list")
	}

	switch state, since := t.State(ch.Time); state {
	case mutation.TokenUsed:
		return store.Errorf(store.CodeRefused, "token %s was used at %s: %s/%s has its certificate", t.ID, since, t.Role, t.Name).
			WithHint("take that back: cpctl cert revoke %s", t.Serial)
	case mutation.TokenOpen:
		t.RevokedAt = ch.Time
		t.RevokedBy = ch.Actor
		return ch.PutSystem(TokenPath(t.ID), t)
	}

	return nil // it is already invalid
}

// redeemToken applies sys.enrol: it marks a token as used and records the certificate
// that was issued for it. Repeating it with the same public key changes nothing,
// because the record has the certificate for a caller whose answer was lost.
func (ch *change) redeemToken(e mutation.Enrol) error {
	var t mutation.TokenRecord
	if !ch.System(TokenPath(e.Token), &t) {
		return UnknownToken(e.Token)
	}
	if again, err := Usable(&t, e.PublicKey, ch.Time); again || err != nil {
		return err
	}

	c := e.Certificate
	if c.Role != t.Role || c.Name != t.Name {
		return store.Errorf(store.CodeInternal, "token %s is for %s/%s, the certificate for %s/%s", t.ID, t.Role, t.Name, c.Role, c.Name)
	}
	if err := ch.checkBinding(t.Tenant); err != nil {
		return err
	}
	if !t.BoundTo(t.Tenant, ch.TenantUID(t.Tenant)) {
		return FormerTenant("token "+t.ID, t.Tenant)
	}
	if err := ch.checkNameFree(c.Role, c.Name); err != nil {
		return err
	}
	if err := ch.checkCertificate(c); err != nil {
		return err
	}

	for other := range ch.certificates() {
		if c.NodeID != "" && other.NodeID == c.NodeID {
			return store.Errorf(store.CodeExists, "the node id %s is taken by node %q", c.NodeID, other.Name).
				WithHint("start the node with an empty data directory")
		}
	}

	forgotten, _ := ch.expiredTokens()
	ch.deleteTokens(forgotten)
	if err := ch.storeCertificate(c); err != nil {
		return err
	}

	t.UsedAt = ch.Time
	t.PublicKey = e.PublicKey
	t.Serial = c.Serial
	t.PEM = e.PEM
	return ch.PutSystem(TokenPath(t.ID), t)
}

// UnknownToken returns the error for a token without a record or with a wrong secret.
func UnknownToken(id string) *store.Error {
	return store.Errorf(store.CodeDenied, "token %s is not known to this cluster", id).
		WithHint("used and expired ones are forgotten after a day; another is made by: cpctl token create")
}

// Usable checks whether a certificate for this public key may be issued for a token.
// again is true if it was already issued for the same key.
func Usable(t *mutation.TokenRecord, publicKey string, now store.Time) (again bool, err error) {
	const another = "make another: cpctl token create"
	state, since := t.State(now)
	switch {
	case state == mutation.TokenUsed && t.PublicKey == publicKey:
		return true, nil
	case state == mutation.TokenUsed:
		return false, store.Errorf(store.CodeDenied, "token %s was used already, at %s", t.ID, since).
			WithHint("each is good for one newcomer; if that was not you, revoke the certificate %s, then %s", t.Serial, another)
	case state == mutation.TokenExpired:
		return false, store.Errorf(store.CodeDenied, "token %s expired at %s", t.ID, since).WithHint(another)
	case state == mutation.TokenRevoked:
		return false, store.Errorf(store.CodeDenied, "token %s was revoked at %s", t.ID, since).WithHint(another)
	}

	return false, nil
}

// checkBinding checks that the tenant to which a token binds its user exists. An empty
// tenant means no binding.
func (ch *change) checkBinding(tenant string) error {
	if tenant == "" {
		return nil
	}
	_, _, err := ch.tenant(tenant)
	return err
}

// checkNameFree checks that a name is free within a role. A node keeps its name until
// it is removed, and an operator until the certificate is invalid.
func (ch *change) checkNameFree(role, name string) error {
	for c := range ch.certificates() {
		if c.Revoked || c.Role != role || c.Name != name {
			continue
		}
		if c.NodeID != "" {
			return store.Errorf(store.CodeExists, "a %s named %q is in the cluster already", role, name).
				WithHint("choose another --name, or remove the old one: cpctl cluster remove %s", name)
		}
		if c.NotAfter > ch.Time {
			return store.Errorf(store.CodeExists, "the name %q is taken: the %s of that name has a certificate until %s", name, role, c.NotAfter).
				WithHint("choose another --name, or revoke the certificate: cpctl cert revoke %s", c.Serial)
		}
	}

	return nil
}

// expiredTokens returns the paths of the token records to delete, and the number of the
// others.
func (ch *change) expiredTokens() (paths []string, kept int) {
	for d := range ch.Scan(TokensPrefix) {
		var t mutation.TokenRecord
		if !ch.System(d.Path, &t) {
			continue
		}
		if state, since := t.State(ch.Time); state != mutation.TokenOpen && since.Add(TokenMemory) <= ch.Time {
			paths = append(paths, d.Path)
		} else {
			kept++
		}
	}

	return paths, kept
}

// deleteTokens deletes token records.
func (ch *change) deleteTokens(paths []string) {
	for _, p := range paths {
		ch.DeleteSystem(p)
	}
}
