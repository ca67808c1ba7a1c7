package applier

import (
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// TokensPrefix is the path prefix of token records.
	TokensPrefix = "system/tokens/"

	// MaxTokens limits the number of token records, including those of used, expired and revoked
	// tokens. The limit exists because creating or using a token reads every record.
	MaxTokens = 1000

	// TokenMemory is how long the record of a used, expired or revoked token is kept. During that
	// time, errors can explain why the token is invalid, and a caller whose response was lost can
	// retry and still receive the certificate.
	TokenMemory = store.Duration(24 * time.Hour)
)

// TokenPath returns the path of a token's record.
func TokenPath(id string) string { return TokensPrefix + id + ".json" }

// createToken applies sys.token. It is idempotent, so a caller whose response was lost can retry.
func (ch *change) createToken(t mutation.Token) error {
	var known mutation.TokenRecord
	if ch.System(TokenPath(t.ID), &known) {
		t.ExpiresAt = known.ExpiresAt // a retry may compute a later expiry; keep the original one
		if known.Token == t && known.CreatedBy == ch.Actor {
			return nil
		}
		return store.Errorf(store.CodeExists, "token %s already exists", t.ID)
	}
	if ch.Get(MirrorPath(t.ID)) != nil {
		return store.Errorf(store.CodeExists, "token %s already exists", t.ID)
	}
	if t.ExpiresAt <= ch.Time {
		return store.Errorf(store.CodeInvalid, "token %s would expire before it is created", t.ID)
	}
	if err := ch.checkBinding(t.Tenant); err != nil {
		return err
	}
	if err := ch.checkNameFree(t.Role, t.Name); err != nil {
		return err
	}

	expired, kept := ch.expiredTokens()
	if kept >= MaxTokens {
		return store.Errorf(store.CodeRefused, "the cluster has reached its limit of %s", plural(kept, "token")).
			WithHint("used, expired and revoked tokens count toward the limit for one day; see: cpctl token list")
	}

	ch.deleteTokens(expired)
	return ch.PutSystem(TokenPath(t.ID), mutation.TokenRecord{
		Token:     t,
		CreatedAt: ch.Time,
		CreatedBy: ch.Actor,
		TenantUID: ch.bindingUID(t.Tenant),
	})
}

// revokeToken applies sys.token.revoke. A used token cannot be revoked; the caller must revoke the
// certificate that was issued for it instead.
func (ch *change) revokeToken(r mutation.TokenRevoke) error {
	var mirror mutation.MirrorRecord
	if ch.System(MirrorPath(r.ID), &mirror) {
		if mirror.OfTrust() {
			return store.Errorf(store.CodeRefused, "%s is the ID of a trust, not of a token", r.ID).
				WithHint("to revoke it: cpctl trust delete %s", store.ShellWord(mirror.Name))
		}
		return ch.revokeMirrorToken(mirror)
	}

	var t mutation.TokenRecord
	if !ch.System(TokenPath(r.ID), &t) {
		return store.Errorf(store.CodeNotFound, "token %q not found", r.ID).WithHint("see: cpctl token list")
	}

	switch state, since := t.State(ch.Time); state {
	case mutation.TokenUsed:
		return store.Errorf(store.CodeRefused, "token %s was already used at %s to issue a certificate to %s/%s",
			t.ID, since, t.Role, t.Name).
			WithHint("revoke the certificate instead: cpctl cert revoke %s", store.ShellWord(t.Serial))
	case mutation.TokenOpen:
		t.RevokedAt = ch.Time
		t.RevokedBy = ch.Actor
		return ch.PutSystem(TokenPath(t.ID), t)
	}

	return nil // already expired or revoked
}

// redeemToken applies sys.enrol, which marks a token as used and records the certificate issued
// for it. A retry with the same public key changes nothing: the token's record keeps the
// certificate, so that it can be returned to a caller whose response was lost.
func (ch *change) redeemToken(e mutation.Enrol) error {
	var t mutation.TokenRecord
	if !ch.System(TokenPath(e.Token), &t) {
		return UnknownToken(e.Token)
	}
	isRetry, err := Usable(&t, e.PublicKey, ch.Time)
	if err != nil {
		return err
	}
	if isRetry { // this key has already redeemed the token
		return nil
	}

	c := e.Certificate
	if c.Role != t.Role || c.Name != t.Name {
		return store.Errorf(store.CodeInternal, "token %s is for %s/%s, but the certificate is for %s/%s",
			t.ID, t.Role, t.Name, c.Role, c.Name)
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
			return store.Errorf(store.CodeExists, "node ID %s is already used by node %q", c.NodeID, other.Name).
				WithHint("stop the node, move the contents of its data directory aside, and join it again")
		}
	}

	expired, _ := ch.expiredTokens()
	ch.deleteTokens(expired)
	if err := ch.storeCertificate(c); err != nil {
		return err
	}

	t.UsedAt = ch.Time
	t.PublicKey = e.PublicKey
	t.Serial = c.Serial
	t.PEM = e.PEM
	return ch.PutSystem(TokenPath(t.ID), t)
}

// UnknownToken returns the error for a token that has no record or whose secret is wrong.
func UnknownToken(id string) *store.Error {
	return store.Errorf(store.CodeDenied, "token %s is not known to this cluster", id).
		WithHint("used and expired tokens are deleted after one day; create a new token: cpctl token create")
}

// Usable returns an error unless the token may be exchanged for a certificate for publicKey. The
// result again is true if the token was already used with the same public key, which means that the
// request is a retry.
func Usable(t *mutation.TokenRecord, publicKey string, now store.Time) (again bool, err error) {
	const another = "create a new token: cpctl token create"
	state, since := t.State(now)
	switch {
	case state == mutation.TokenUsed && t.PublicKey == publicKey:
		return true, nil
	case state == mutation.TokenUsed:
		return false, store.Errorf(store.CodeDenied, "token %s was already used at %s", t.ID, since).
			WithHint("a token can be used only once; if someone else used it, revoke certificate %s, then %s",
				t.Serial, another)
	case state == mutation.TokenExpired:
		return false, store.Errorf(store.CodeDenied, "token %s expired at %s", t.ID, since).WithHint(another)
	case state == mutation.TokenRevoked:
		return false, store.Errorf(store.CodeDenied, "token %s was revoked at %s", t.ID, since).WithHint(another)
	}

	return false, nil
}

// checkBinding checks that the tenant to which a token is bound exists. An empty tenant means that
// the token is not bound.
func (ch *change) checkBinding(tenant string) error {
	if tenant == "" {
		return nil
	}
	_, _, err := ch.tenant(tenant)
	return err
}

// checkNameFree returns an error if name is already in use for the role. A node holds its name
// until it is removed. An operator holds a name until the certificate expires or is revoked.
func (ch *change) checkNameFree(role, name string) error {
	for c := range ch.certificates() {
		if !holdsName(c, role, name) {
			continue
		}
		if c.NodeID != "" {
			return store.Errorf(store.CodeExists, "a %s named %q already exists in the cluster", role, name).
				WithHint("choose another --name, or remove the existing node: cpctl cluster remove %s",
					store.ShellWord(name))
		}
		if c.NotAfter > ch.Time {
			return store.Errorf(store.CodeExists,
				"name %q is already in use: the %s with that name has a certificate that expires at %s",
				name, role, c.NotAfter).
				WithHint("choose another --name, or revoke the certificate: cpctl cert revoke %s",
					store.ShellWord(c.Serial))
		}
	}

	return nil
}

// expiredTokens returns the paths of the token records that have outlived TokenMemory, and the
// number of records that remain.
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

func (ch *change) deleteTokens(paths []string) {
	for _, p := range paths {
		ch.DeleteSystem(p)
	}
}
