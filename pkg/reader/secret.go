package reader

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// CheckSecret reports whether secret is one of the client's valid secrets at the given time. It
// returns false if the client is disabled or does not authenticate with a secret. The comparison
// runs in constant time.
//
// Checking a secret that cpctl generated takes about a microsecond. An imported secret may have
// been chosen by a person, so it is hashed with argon2id, which takes about 30 ms and 19 MiB. A hash
// imported from another server keeps its original cost, up to about a second and 256 MiB.
//
// After a slow hash has matched, the Client remembers a keyed digest of the secret, which makes later
// checks of that secret fast. A [Cache] keeps the digest until the client's document
// changes. A wrong secret is always slow, so servers should limit the number of concurrent checks; see
// [Client.MatchSecretFast].
//
// The digest exists only in memory, and is not accepted after the secret expires. The slow hash does not
// limit online guessing, because a caller can tell a remembered secret by its fast response. Limit failed
// requests at your proxy, or replace such secrets with "cpctl client secret rotate".
func (c *Client) CheckSecret(secret []byte, now time.Time) bool {
	return c.MatchSecret(secret, now) != nil
}

// MatchSecret is like [Client.CheckSecret], but returns the secret that matched, or nil. Pass the
// result to [Reporter.Used].
func (c *Client) MatchSecret(secret []byte, now time.Time) *Secret {
	match, decided := c.MatchSecretFast(secret, now)
	if decided {
		return match
	}
	for i := range c.Secrets { // check every secret, so that timing does not reveal which one matched
		if c.Secrets[i].Check(secret, now) {
			match = &c.Secrets[i]
		}
	}
	return match
}

// MatchSecretFast is like [Client.MatchSecret], but never computes a slow hash. If the result depends
// on one, decided is false, and the server should wait for its turn and then call MatchSecret. This
// keeps clients with generated or remembered secrets from waiting behind slow checks.
func (c *Client) MatchSecretFast(secret []byte, now time.Time) (match *Secret, decided bool) {
	method := c.TokenEndpointAuthMethod
	usesSecret := method == "client_secret_basic" || method == "client_secret_post"
	if !c.Enabled || !usesSecret {
		return nil, true
	}

	decided = true
	for i := range c.Secrets {
		matches, ok := c.Secrets[i].checkFast(secret, now)
		if matches {
			match = &c.Secrets[i]
		}
		decided = decided && ok
	}
	return match, decided || match != nil
}

// Check reports whether secret matches s and s is valid at the given time. It is for libraries that
// iterate over a client's hashes themselves. Unlike [Client.CheckSecret], it does not check whether
// the client is enabled or uses a secret.
func (s *Secret) Check(secret []byte, now time.Time) bool {
	if matches, decided := s.checkFast(secret, now); decided {
		return matches
	}
	matches := secrethash.Verify(s.Hash, secret)
	if matches && s.remembered != nil {
		s.remembered.Store(s.digest(secret))
	}
	return matches
}

// checkFast is the part of Check that needs no slow hash.
func (s *Secret) checkFast(secret []byte, now time.Time) (matches, decided bool) {
	known := s.State == "active" || s.State == "retiring"
	expired := !s.ExpiresAt.IsZero() && !now.Before(s.ExpiresAt)
	switch {
	case !known || expired:
		if s.remembered != nil {
			s.remembered.Store(nil)
		}
		return false, true
	case !s.isSlow():
		return secrethash.Verify(s.Hash, secret), true
	case s.remembered == nil:
		return false, false
	}
	// A mismatch decides nothing, so that a wrong guess costs as much as it does without the digest.
	want := s.remembered.Load()
	matches = want != nil && hmac.Equal(want[:], s.digest(secret)[:])
	return matches, matches
}

// isSlow reports whether the hash may be expensive, which is true of all but those of generated secrets.
func (s *Secret) isSlow() bool { return !strings.HasPrefix(s.Hash, "sha256$") }

// enableRemembering lets the client's slow hashes remember the secret that matched them. It must be
// called before the client is shared.
func (c *Client) enableRemembering() {
	for i := range c.Secrets {
		if c.Secrets[i].isSlow() {
			c.Secrets[i].remembered = new(atomic.Pointer[secretDigest])
		}
	}
}

// verifiedSecrets holds the digests that one version of a client's document has remembered.
type verifiedSecrets struct {
	document [sha256.Size]byte
	digests  []*atomic.Pointer[secretDigest] // in the order of Client.Secrets
}

// maxVerified limits [Cache.verified] to about 25 MB. An entry is normally removed when its client
// changes, but a large change does not name the clients that it deletes.
const maxVerified = 100_000

// shareVerified lets a client that has just been read use the digests of earlier copies of the same
// document. The client's state and expiry times are still checked on every use.
func (c *Cache) shareVerified(ref Ref, client *Client) {
	if !slices.ContainsFunc(client.Secrets, func(s Secret) bool { return s.isSlow() }) {
		return
	}
	document := sha256.Sum256(client.Raw)

	c.mu.Lock()
	defer c.mu.Unlock()
	known, ok := c.verified[ref]
	if ok && known.document == document {
		for i := range client.Secrets {
			client.Secrets[i].remembered = known.digests[i]
		}
		return
	}
	if !ok && len(c.verified) >= maxVerified {
		for arbitrary := range c.verified {
			delete(c.verified, arbitrary)
			break
		}
	}
	known = verifiedSecrets{document: document}
	for _, s := range client.Secrets {
		known.digests = append(known.digests, s.remembered)
	}
	c.verified[ref] = known
}

// secretDigest is an HMAC of a hash and a secret that matches it.
type secretDigest [sha256.Size]byte

// digestKey is the HMAC key. It never leaves the process.
var digestKey = sync.OnceValue(func() []byte {
	key := make([]byte, sha256.Size)
	rand.Read(key)
	return key
})

// digest includes the hash, so that the result is of no use to a copy of s with another hash.
func (s *Secret) digest(secret []byte) *secretDigest {
	hash := sha256.Sum256([]byte(s.Hash))
	mac := hmac.New(sha256.New, digestKey())
	mac.Write(hash[:])
	mac.Write(secret)
	return (*secretDigest)(mac.Sum(nil))
}
