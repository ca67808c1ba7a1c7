package mutation

import "github.com/cpctl/cpctl/pkg/store"

// Token is the payload of sys.token. With a token one node or person can get a
// certificate. Only the person who created the token has its secret.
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

// Enrol is the payload of sys.enrol: the leader has checked the secret of a token and
// signed a certificate. Whether the token is still valid is checked when the command is
// applied.
type Enrol struct {
	Token       string      `json:"token"`      // id
	PublicKey   string      `json:"public_key"` // SHA-256 of the public key in the certificate (SPKI, DER), hex
	Certificate Certificate `json:"certificate"`
	PEM         string      `json:"pem"` // of the certificate
}

// TokenRecord is the document system/tokens/<id>.json. After its use it also has the
// certificate, for a caller whose answer was lost.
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

	// TenantUID identifies the tenant to which the token is bound, from level 4 on.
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

// State returns the state of a token at a time, and the time since which it is invalid.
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
