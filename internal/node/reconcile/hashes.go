package reconcile

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/internal/base/slowhash"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/pki"
)

// maxHashes is the minimum capacity of each cache. It exceeds the number of clients in most
// clusters, and costs a few megabytes.
const maxHashes = 20_000

// hashes computes and verifies the slow hashes of client secrets. It caches the results, so that a
// retry resumes where the last attempt stopped. The caches are keyed by the secret's mark, a keyed
// digest that is also in the state, and never hold the secret.
type hashes struct {
	hash   func(secret string, salt [16]byte) string
	verify func(hash, secret string) bool
	queue  *slowhash.Queue

	made    recent[string, string] // cached hashes, by the secret's keyed digest (mark)
	checked recent[check, bool]
}

// check is the cache key for verifying a secret against a hash.
type check struct{ hash, mark string }

func newHashes(queue *slowhash.Queue) *hashes {
	return &hashes{
		hash:    pki.HashImported,
		verify:  pki.VerifySecret,
		queue:   queue,
		made:    recent[string, string]{most: maxHashes},
		checked: recent[check, bool]{most: maxHashes},
	}
}

// of returns the hash of a secret. The salt is derived from mark, the secret's keyed digest, so the
// same mark always gives the same hash.
func (h *hashes) of(ctx context.Context, tenant, secret, mark string) (hash string, err error) {
	salt := prepare.SaltOf(mark)
	if pki.IsGenerated(secret) {
		return pki.HashImported(secret, salt), nil // this hash is fast to compute, so skip the cache
	}

	if known, ok := h.made.get(mark); ok {
		return known, nil
	}
	err = h.inTurn(ctx, tenant, "", func() { hash = h.hash(secret, salt) })
	if err == nil {
		h.made.put(mark, hash)
	}
	return hash, err
}

// is reports whether hash is a hash of secret. mark is the secret's keyed digest, under which the
// result is cached.
func (h *hashes) is(ctx context.Context, tenant, hash, secret, mark string) (is bool, err error) {
	if secrethash.IsFast(hash) { // this hash is fast to verify, so skip the cache
		return pki.VerifySecret(hash, secret), nil
	}

	question := check{hash, mark}
	if known, ok := h.checked.get(question); ok {
		return known, nil
	}
	err = h.inTurn(ctx, tenant, hash, func() { is = h.verify(hash, secret) })
	if err == nil {
		h.checked.put(question, is)
	}
	return is, err
}

// inTurn runs work through the queue, unless ctx is done first.
func (h *hashes) inTurn(ctx context.Context, tenant, hash string, work func()) error {
	if h.queue.Run(ctx, tenant, hash, work) != nil {
		return outOfTime(ctx)
	}
	return nil
}

// outOfTime returns an "unavailable" error if ctx is canceled or past its deadline.
func outOfTime(ctx context.Context) error {
	switch {
	case ctx.Err() == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return propose.NotProposed(propose.CallerGone)
	}
	return propose.TimedOut("timed out while hashing secrets", "run the command again to resume, or increase --timeout")
}
