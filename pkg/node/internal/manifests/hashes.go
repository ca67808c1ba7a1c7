package manifests

import (
	"context"
	"errors"
	"runtime"
	"strings"

	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/pki"
)

// maxHashes is how many secrets are remembered at least. It is more than the clients of most
// clusters, and takes a few megabytes.
const maxHashes = 20_000

// hashes makes and checks the slow hashes of client secrets. It remembers the results, so that
// a repeated request continues where the last attempt ended. A secret is known by its mark, which
// the state has as well, and is not kept.
type hashes struct {
	hash   func(secret string, salt [16]byte) string
	verify func(hash, secret string) bool
	turns  chan struct{} // one for each processor: a hash takes 19 MiB

	made    recent[string, string] // by mark
	checked recent[check, bool]
}

// check is the question whether a hash is that of a secret.
type check struct{ hash, mark string }

func newHashes() *hashes {
	return &hashes{
		hash:    pki.HashImported,
		verify:  pki.VerifySecret,
		turns:   make(chan struct{}, runtime.GOMAXPROCS(0)),
		made:    recent[string, string]{most: maxHashes},
		checked: recent[check, bool]{most: maxHashes},
	}
}

// of returns a hash of a secret, the same one for the same mark.
func (h *hashes) of(ctx context.Context, secret, mark string) (hash string, err error) {
	salt := complete.SaltOf(mark)
	if pki.IsGenerated(secret) {
		return pki.HashImported(secret, salt), nil // fast
	}

	if known, ok := h.made.get(mark); ok {
		return known, nil
	}
	err = h.inTurn(ctx, func() { hash = h.hash(secret, salt) })
	if err == nil {
		h.made.put(mark, hash)
	}
	return hash, err
}

// is reports whether a hash is that of a secret.
func (h *hashes) is(ctx context.Context, hash, secret, mark string) (is bool, err error) {
	if strings.HasPrefix(hash, "sha256$") { // fast
		return pki.VerifySecret(hash, secret), nil
	}

	question := check{hash, mark}
	if known, ok := h.checked.get(question); ok {
		return known, nil
	}
	err = h.inTurn(ctx, func() { is = h.verify(hash, secret) })
	if err == nil {
		h.checked.put(question, is)
	}
	return is, err
}

// inTurn does the work when a processor is free for it, unless the caller has gone by then.
func (h *hashes) inTurn(ctx context.Context, work func()) error {
	select {
	case h.turns <- struct{}{}:
		defer func() { <-h.turns }()
	case <-ctx.Done():
	}
	if err := outOfTime(ctx); err != nil {
		return err
	}
	work()
	return nil
}

// outOfTime returns the error of a request whose caller has gone, or whose time was over before
// its change was proposed.
func outOfTime(ctx context.Context) error {
	switch {
	case ctx.Err() == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return propose.NotProposed(propose.CallerGone)
	}
	return propose.NotProposed("the time was over while secrets were hashed").
		WithHint("the same command continues from there; or give it more time with --timeout")
}
