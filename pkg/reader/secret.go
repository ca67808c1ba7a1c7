package reader

import (
	"time"

	"github.com/cpctl/cpctl/internal/secrethash"
)

// CheckSecret reports whether secret is one of the client's valid secrets at the given time. It
// returns false if the client is disabled or does not authenticate with a secret. The comparison
// runs in constant time.
//
// Checking a secret that cpctl generated takes about a microsecond. An imported secret may have
// been chosen by a person, so it is hashed with argon2id, which takes about 30 ms and 19 MiB. A hash
// imported from another server keeps its original cost, up to about a second and 256 MiB. Servers
// should therefore limit the number of concurrent checks.
func (c *Client) CheckSecret(secret []byte, now time.Time) bool {
	return c.MatchSecret(secret, now) != nil
}

// MatchSecret is like [Client.CheckSecret], but returns the secret that matched, or nil. Pass the
// result to [Reporter.Used].
func (c *Client) MatchSecret(secret []byte, now time.Time) *Secret {
	usesSecret := c.TokenEndpointAuthMethod == "client_secret_basic" || c.TokenEndpointAuthMethod == "client_secret_post"
	if !c.Enabled || !usesSecret {
		return nil
	}

	var match *Secret
	for i := range c.Secrets { // check every secret, so that timing does not reveal which one matched
		if c.Secrets[i].Check(secret, now) {
			match = &c.Secrets[i]
		}
	}

	return match
}

// Check reports whether secret matches s and s is valid at the given time. It is for libraries that
// iterate over a client's hashes themselves. Unlike [Client.CheckSecret], it does not check whether
// the client is enabled or uses a secret.
func (s *Secret) Check(secret []byte, now time.Time) bool {
	known := s.State == "active" || s.State == "retiring"
	return known && (s.ExpiresAt.IsZero() || now.Before(s.ExpiresAt)) && secrethash.Verify(s.Hash, secret)
}
