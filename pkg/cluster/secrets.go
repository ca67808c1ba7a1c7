package cluster

import "github.com/cpctl/cpctl/pkg/store"

// SecretRequest checks whether a client secret is currently valid.
type SecretRequest struct {
	Tenant   string `json:"tenant"`
	ClientID string `json:"client_id"`
	Secret   string `json:"secret"`
}

// SecretAnswer is the response to a [SecretRequest]. If Good is true, the other fields describe the
// matching secret.
type SecretAnswer struct {
	Good      bool       `json:"good"`
	ID        string     `json:"id,omitempty"`         // such as s1
	State     string     `json:"state,omitempty"`      // active, or retiring after a rotation
	ExpiresAt store.Time `json:"expires_at,omitempty"` // zero if the secret does not expire
}
