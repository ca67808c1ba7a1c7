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
func (ex *execution) createToken(t mutation.Token) error {
	var known mutation.TokenRecord
	if ex.System(TokenPath(t.ID), &known) {
		t.ExpiresAt = known.ExpiresAt // a retry may compute a later expiry; keep the original one
		if known.Token == t && known.CreatedBy == ex.Actor {
			return nil
		}
		return store.Errorf(store.CodeExists, "token %s already exists", t.ID)
	}
	if ex.Get(MirrorPath(t.ID)) != nil {
		return store.Errorf(store.CodeExists, "token %s already exists", t.ID)
	}
	if t.ExpiresAt <= ex.Time {
		return store.Errorf(store.CodeInvalid, "token %s would expire before it is created", t.ID)
	}
	if err := ex.checkBinding(t.Tenant); err != nil {
		return err
	}
	if err := ex.checkNameFree(t.Role, t.Name); err != nil {
		return err
	}

	expired, kept := ex.expiredTokens()
	if kept >= MaxTokens {
		return store.Errorf(store.CodeRefused, "the cluster has reached its limit of %s", plural(kept, "token")).
			WithHint("used, expired and revoked tokens count toward the limit for one day; see: cpctl token list")
	}

	ex.deleteTokens(expired)
	return ex.PutSystem(TokenPath(t.ID), mutation.TokenRecord{
		Token:     t,
		CreatedAt: ex.Time,
		CreatedBy: ex.Actor,
		TenantUID: ex.bindingUID(t.Tenant),
	})
}

// revokeToken applies sys.token.revoke. A used token cannot be revoked; the caller must revoke the
// certificate that was issued for it instead.
func (ex *execution) revokeToken(r mutation.TokenRevoke) error {
	var mirror mutation.MirrorRecord
	if ex.System(MirrorPath(r.ID), &mirror) {
		if mirror.OfTrust() {
			return store.Errorf(store.CodeRefused, "%s is the ID of a trust, not of a token", r.ID).
				WithHint("to revoke it: cpctl trust delete %s", store.ShellWord(mirror.Name))
		}
		return ex.revokeMirrorToken(mirror)
	}

	var t mutation.TokenRecord
	if !ex.System(TokenPath(r.ID), &t) {
		return store.Errorf(store.CodeNotFound, "token %q not found", r.ID).WithHint("see: cpctl token list")
	}

	switch state, since := t.State(ex.Time); state {
	case mutation.TokenUsed:
		return store.Errorf(store.CodeRefused, "token %s was already used at %s to issue a certificate to %s/%s",
			t.ID, since, t.Role, t.Name).
			WithHint("revoke the certificate instead: cpctl cert revoke %s", store.ShellWord(t.Serial))
	case mutation.TokenOpen:
		t.RevokedAt = ex.Time
		t.RevokedBy = ex.Actor
		return ex.PutSystem(TokenPath(t.ID), t)
	}

	return nil // already expired or revoked
}

// redeemToken applies sys.enrol, which marks a token as used and records the certificate issued
// for it. A retry with the same public key changes nothing: the token's record keeps the
// certificate, so that it can be returned to a caller whose response was lost.
func (ex *execution) redeemToken(e mutation.Enrol) error {
	var t mutation.TokenRecord
	if !ex.System(TokenPath(e.Token), &t) {
		return UnknownToken(e.Token)
	}
	isRetry, err := Usable(&t, e.PublicKey, ex.Time)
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
	if err := ex.checkBinding(t.Tenant); err != nil {
		return err
	}
	if !t.BoundTo(t.Tenant, ex.TenantUID(t.Tenant)) {
		return FormerTenant("token "+t.ID, t.Tenant)
	}
	if err := ex.checkNameFree(c.Role, c.Name); err != nil {
		return err
	}
	if err := ex.checkCertificate(c); err != nil {
		return err
	}

	for other := range ex.certificates() {
		if c.NodeID != "" && other.NodeID == c.NodeID {
			return store.Errorf(store.CodeExists, "node ID %s is already used by node %q", c.NodeID, other.Name).
				WithHint("stop the node, move the contents of its data directory aside, and join it again")
		}
	}

	expired, _ := ex.expiredTokens()
	ex.deleteTokens(expired)
	if err := ex.storeCertificate(c); err != nil {
		return err
	}

	t.UsedAt = ex.Time
	t.PublicKey = e.PublicKey
	t.Serial = c.Serial
	t.PEM = e.PEM
	return ex.PutSystem(TokenPath(t.ID), t)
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
func (ex *execution) checkBinding(tenant string) error {
	if tenant == "" {
		return nil
	}
	_, _, err := ex.tenant(tenant)
	return err
}

// checkNameFree returns an error if name is already in use for the role. A node holds its name
// until it is removed. An operator holds a name until the certificate expires or is revoked.
func (ex *execution) checkNameFree(role, name string) error {
	for c := range ex.certificates() {
		if !holdsName(c, role, name) {
			continue
		}
		if c.NodeID != "" {
			return store.Errorf(store.CodeExists, "a %s named %q already exists in the cluster", role, name).
				WithHint("choose another --name, or remove the existing node: cpctl cluster remove %s",
					store.ShellWord(name))
		}
		if c.NotAfter > ex.Time {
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
func (ex *execution) expiredTokens() (paths []string, kept int) {
	for d := range ex.Scan(TokensPrefix) {
		var t mutation.TokenRecord
		if !ex.System(d.Path, &t) {
			continue
		}
		if state, since := t.State(ex.Time); state != mutation.TokenOpen && since.Add(TokenMemory) <= ex.Time {
			paths = append(paths, d.Path)
		} else {
			kept++
		}
	}

	return paths, kept
}

func (ex *execution) deleteTokens(paths []string) {
	for _, p := range paths {
		ex.DeleteSystem(p)
	}
}
