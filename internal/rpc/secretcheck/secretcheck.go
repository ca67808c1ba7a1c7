// Package secretcheck verifies client secrets against their hashes, with limits on cost and guesses.
//
// A secret that a person may have chosen has a slow hash, which takes up to a second and 256 MiB.
// Slow hashes wait in a queue, and failed attempts are rate limited per client. Once a
// secret has been verified, a fast digest of it is cached, so that neither the slow hash nor a flood
// of guesses delays the legitimate application.
package secretcheck

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/internal/base/slowhash"
	"github.com/cpctl/cpctl/pkg/store"
)

// guessRate limits failed attempts per client against slow hashes. It allows 30 million guesses a
// year, out of more than 10^13 combinations of eight letters and digits.
var guessRate = limit.Rate{PerSecond: 1, AtOnce: 30}

const (
	maxGuessed    = 4096 // maximum number of clients that get their own rate limit
	maxRemembered = 4096 // size of the cache of verified secrets
)

// Checks holds the rate limits and the cache of verified secrets.
type Checks struct {
	slow    *slowhash.Queue
	guesses limit.Buckets // limits failed attempts per client

	mu       sync.Mutex // guards verified
	key      [32]byte   // random HMAC key for the digests in verified
	verified map[[sha256.Size]byte]bool
}

// New returns an empty [Checks].
func New() *Checks {
	c := &Checks{slow: slowhash.New(1), guesses: limit.Buckets{Rate: guessRate, Max: maxGuessed}}
	rand.Read(c.key[:]) // crypto/rand never fails
	return c
}

// Find returns the client's secret that matches text, or nil if none does. It returns an error if
// the client has had too many failed attempts or ctx is done.
func (c *Checks) Find(ctx context.Context, ref store.Ref, secrets []store.Secret, text string) (*store.Secret, error) {
	// 1. Try the cache and the fast hashes of generated secrets.
	var slow []*store.Secret
	for i := range secrets {
		secret := &secrets[i]
		switch {
		case c.isCached(secret.Hash, text):
			return secret, nil
		case !secrethash.IsFast(secret.Hash):
			slow = append(slow, secret)
		case secrethash.Verify(secret.Hash, []byte(text)):
			return secret, nil
		}
	}
	if len(slow) == 0 {
		return nil, nil
	}

	// 2. Try the slow hashes.
	client := ref.String()
	for i, secret := range slow {
		var limited, matches bool
		err := c.slow.Run(ctx, ref.Tenant, secret.Hash, func() {
			if limited = i == 0 && c.guesses.Full(client, time.Now()); limited {
				return
			}
			matches = secrethash.Verify(secret.Hash, []byte(text))
			if !matches && i == 0 { // count the guess now, because the caller may not wait for the other secrets
				c.guesses.Take(client, 1, time.Now())
			}
		})
		switch {
		case err != nil:
			return nil, err
		case limited:
			return nil, store.Errorf(store.CodeUnavailable, "too many wrong secrets for %s: try again shortly", client).
				WithHint("secrets that cpctl generates are not rate limited; generate one, and deploy it within 24 hours: cpctl client secret rotate")
		case matches:
			c.remember(secret.Hash, text)
			return secret, nil
		}
	}
	return nil, nil
}

func (c *Checks) digest(hash, text string) (d [sha256.Size]byte) {
	mac := hmac.New(sha256.New, c.key[:])
	mac.Write([]byte(hash + "\n" + text)) // a hash has no line break
	mac.Sum(d[:0])
	return d
}

// isCached reports whether the cache records that text matches hash.
func (c *Checks) isCached(hash, text string) bool {
	d := c.digest(hash, text)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.verified[d]
}

func (c *Checks) remember(hash, text string) {
	d := c.digest(hash, text)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.verified == nil || len(c.verified) >= maxRemembered {
		c.verified = map[[sha256.Size]byte]bool{}
	}
	c.verified[d] = true
}
