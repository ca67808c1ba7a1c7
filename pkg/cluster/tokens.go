package cluster

import (
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// TokenRequest registers a join or login token that the caller has generated. The caller keeps the
// secret and sends only its hash, so the request is safe to retry.
type TokenRequest struct {
	ID     string         `json:"id"`
	Hash   string         `json:"hash"` // hash of the secret
	Role   string         `json:"role"`
	Name   string         `json:"name"` // name of the node or user that the token is for
	Tenant string         `json:"tenant,omitempty"`
	TTL    store.Duration `json:"ttl"` // how long the token is valid
}

// TokenAnswer is the leader's response to a request that creates or revokes a token.
type TokenAnswer struct {
	Record mutation.TokenRecord // the token's record after the change
	Index  uint64               // log index of the change
	CA     string               // PEM certificate of the CA, whose fingerprint is embedded in the token
}

// TokenRef names a token.
type TokenRef struct {
	ID string `json:"id"`
}

// Token describes a join or login token, without its secret.
type Token struct {
	ID        string     `json:"id"`
	Role      string     `json:"role"`
	Name      string     `json:"name"`
	Tenant    string     `json:"tenant"`
	State     string     `json:"state"` // open, used, expired, revoked
	ExpiresAt store.Time `json:"expires_at"`
	CreatedAt store.Time `json:"created_at"`
	CreatedBy string     `json:"created_by"`
	UsedAt    store.Time `json:"used_at"`
	Serial    string     `json:"serial"` // serial of the certificate issued for the token
	RevokedAt store.Time `json:"revoked_at"`
	RevokedBy string     `json:"revoked_by"`
}

// ChangedToken describes a token that was just created or revoked.
type ChangedToken struct {
	Token
	Index uint64 `json:"index"`
	CA    string `json:"ca"` // PEM certificate of the CA
}

// TokenList lists all tokens, sorted by ID.
type TokenList struct {
	ReadInfo
	Items []Token `json:"items"`
}
