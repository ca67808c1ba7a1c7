package mutation

import "github.com/cpctl/cpctl/pkg/store"

// Token is the payload of sys.token. A join or login token lets one node or person obtain a
// certificate. The cluster stores only a hash of the token's secret.
type Token struct {
	ID        string     `json:"id"`
	Hash      string     `json:"hash"` // SHA-256 of the secret, hex
	Role      string     `json:"role"`
	Name      string     `json:"name"`
	Tenant    string     `json:"tenant,omitempty"`
	ExpiresAt store.Time `json:"expires_at"`
}

// TokenRevoke is the payload of sys.token.revoke.
type TokenRevoke struct {
	ID string `json:"id"`
}

// Enrol is the payload of sys.enrol. The leader proposes it after verifying a token's secret and
// signing a certificate. The applier checks that the token is still valid.
type Enrol struct {
	Token       string      `json:"token"`      // token ID
	PublicKey   string      `json:"public_key"` // SHA-256 of the public key in the certificate (SPKI, DER), hex
	Certificate Certificate `json:"certificate"`
	PEM         string      `json:"pem"` // the signed certificate
}

// TokenRecord is the document system/tokens/<id>.json. Once the token is used, the record also
// holds the certificate, so that a caller can retry after a lost response.
type TokenRecord struct {
	Token
	CreatedAt store.Time `json:"created_at"`
	CreatedBy string     `json:"created_by"`
	UsedAt    store.Time `json:"used_at,omitempty"`
	PublicKey string     `json:"public_key,omitempty"`
	Serial    string     `json:"serial,omitempty"`
	PEM       string     `json:"pem,omitempty"`
	RevokedAt store.Time `json:"revoked_at,omitempty"`
	RevokedBy string     `json:"revoked_by,omitempty"`

	// TenantUID identifies the tenant that the token is bound to. It is set at cluster level 4 and
	// above.
	TenantUID string `json:"tenant_uid,omitempty"`
}

// BoundTo reports whether the token is bound to the tenant with this slug and uid.
func (r *TokenRecord) BoundTo(slug, uid string) bool {
	return r.Tenant == slug && (r.TenantUID == "" || r.TenantUID == uid)
}

// States of a token.
const (
	TokenOpen    = "open"
	TokenUsed    = "used"
	TokenExpired = "expired"
	TokenRevoked = "revoked"
)

// State returns the token's state at the given time and, unless the token is still open, when it
// became invalid.
func (r *TokenRecord) State(now store.Time) (state string, since store.Time) {
	switch {
	case r.UsedAt != 0:
		return TokenUsed, r.UsedAt
	case r.RevokedAt != 0:
		return TokenRevoked, r.RevokedAt
	case r.ExpiresAt <= now:
		return TokenExpired, r.ExpiresAt
	}

	return TokenOpen, 0
}
