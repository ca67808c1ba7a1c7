package applier

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// rotatedKeys returns acme's keys after a rotation at the time of the next command: the
// active key is retiring, and the next key is active.
func rotatedKeys(w *world) []store.Key {
	now := w.now + second
	old := signingKey(1, store.KeyRetiring)
	old.RetiringAt, old.VerifyUntil = now, now+25*hour
	active := signingKey(2, store.KeyActive)
	active.ActivatedAt = now
	return []store.Key{
		active,
		signingKey(5, store.KeyNext),
		old,
		signingKey(3, store.KeyRetiring),
		signingKey(4, store.KeyRevoked),
	}
}

func keys(ks ...store.Key) func(w *world) []mutation.Mutation {
	return func(w *world) []mutation.Mutation { return one(w.rotate("acme", ks...)) }
}

func TestKeyRotate(t *testing.T) {
	active, next := signingKey(1, store.KeyActive), signingKey(2, store.KeyNext)
	retiring, revoked := signingKey(3, store.KeyRetiring), signingKey(4, store.KeyRevoked)
	check(t, []rule{
		{
			fact: "creates the first keyset of a tenant",
			command: func(w *world) []mutation.Mutation {
				return one(w.rotate("globex", signingKey(20, store.KeyActive), signingKey(21, store.KeyNext)))
			},
			changes: keysAt("globex"),
			names:   "keyset/globex",
		},
		{
			fact: "rotates the global keys",
			command: func(w *world) []mutation.Mutation {
				return one(w.rotate("global", signingKey(9, store.KeyRetiring), signingKey(22, store.KeyActive)))
			},
			changes: keysAt("global"),
			names:   "keyset/global",
		},
		{
			fact:    "accepts the next keyset",
			command: func(w *world) []mutation.Mutation { return one(w.rotate("acme", rotatedKeys(w)...)) },
			changes: keysAt("acme"),
			names:   "keyset/acme",
		},
		{
			fact: "promotes the next key when the active one is revoked",
			command: keys(signingKey(2, store.KeyActive), signingKey(5, store.KeyNext),
				retiring, revoked, signingKey(1, store.KeyRevoked)),
			changes: keysAt("acme"),
		},
		{
			fact:    "drops a next key, which never signed",
			command: keys(active, retiring, revoked),
			changes: keysAt("acme"),
		},
		{fact: "drops a revoked key", command: keys(active, next, retiring), changes: store.KeysetPath("acme")},
		{
			fact: "drops a retiring key when its time is over",
			command: func(w *world) []mutation.Mutation {
				w.now = begin + hour - second // the command runs exactly at VerifyUntil
				return one(w.rotate("acme", active, next, revoked))
			},
			changes: keysAt("acme"),
		},
		{
			fact: "refuses to drop a retiring key a moment before",
			command: func(w *world) []mutation.Mutation {
				w.now = begin + hour - second - 1
				return one(w.rotate("acme", active, next, revoked))
			},
			code: store.CodeRefused,
			says: retiring.KID + ` of tenant "acme" is retiring and cannot be removed`,
		},
		{
			fact:    "refuses to drop the active key",
			command: keys(signingKey(2, store.KeyActive), retiring, revoked),
			code:    store.CodeRefused,
			says:    active.KID + ` of tenant "acme" is active and cannot be removed`,
		},
		{
			fact:    "refuses to turn an active key into a next key",
			command: keys(signingKey(1, store.KeyNext), signingKey(2, store.KeyActive), retiring, revoked),
			code:    store.CodeRefused,
			says:    "is in state active and cannot return to state next",
		},
		{
			fact:    "refuses to reactivate a retiring key",
			command: keys(signingKey(3, store.KeyActive), next, signingKey(1, store.KeyRetiring), revoked),
			code:    store.CodeRefused,
			says:    "is in state retiring and cannot return to state active",
		},
		{
			fact:    "refuses to republish a revoked key",
			command: keys(active, next, retiring, signingKey(4, store.KeyRetiring)),
			code:    store.CodeRefused,
			says:    "is in state revoked and cannot return to state retiring",
		},
		{
			fact:    "refuses two active keys",
			command: keys(active, signingKey(2, store.KeyActive), retiring, revoked),
			code:    store.CodeInvalid,
			says:    "keys: has 2 active keys",
		},
		{
			fact:    "refuses no active key",
			command: keys(next, retiring, signingKey(1, store.KeyRetiring), revoked),
			code:    store.CodeInvalid,
			says:    "keys: has 0 active keys",
		},
		{
			fact: "refuses too many live keys",
			command: func(w *world) []mutation.Mutation {
				all := []store.Key{active, next, retiring, revoked}
				for n := range 62 {
					all = append(all, signingKey(100+n, store.KeyRetiring))
				}
				return one(w.rotate("acme", all...))
			},
			code: store.CodeRefused,
			says: "would have 65 unrevoked keys; at most 64",
		},
		{
			fact: "refuses a missing tenant",
			command: func(w *world) []mutation.Mutation {
				return one(w.rotate("nobody", signingKey(30, store.KeyActive)))
			},
			code: store.CodeNotFound,
			says: `tenant "nobody" not found`,
		},
		{
			fact: "refuses an empty slug",
			command: func(w *world) []mutation.Mutation {
				return one(w.rotate("", signingKey(30, store.KeyActive)))
			},
			code: store.CodeInvalid,
			says: "slug must not be empty",
		},
		{
			fact: "refuses the keyset of another tenant",
			command: func(w *world) []mutation.Mutation {
				m := w.rotate("globex", active, next, retiring, revoked)
				m.Tenant, m.Base = "acme", w.base(store.KeysetPath("acme"))
				return one(m)
			},
			code: store.CodeInternal,
			says: "belongs to a different tenant",
		},
		{
			fact: "is stale after another rotation",
			command: func(w *world) []mutation.Mutation {
				m := w.rotate("acme", rotatedKeys(w)...)
				w.must(m)
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is stale if it expected no keyset",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.rotate("acme", signingKey(40, store.KeyActive)), 0, 0))
			},
			code: stale,
		},
		{
			fact: "is stale when its keyset is gone",
			command: func(w *world) []mutation.Mutation {
				m := w.rotate("acme", rotatedKeys(w)...)
				w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
				w.must(w.createTenant("acme", `{}`)...)
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is a conflict when the caller named the revision",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.rotate("acme", rotatedKeys(w)...), mutation.Expected, 1))
			},
			code: store.CodeConflict,
			says: "keyset/acme has changed",
		},
	})
}

// Every key that may still verify a token stays published until its own VerifyUntil.
func TestSecondRotationKeepsEarlierRetiringKeys(t *testing.T) {
	w := populated(t)
	w.must(w.rotate("acme", rotatedKeys(w)...))
	again := rotatedKeys(w)
	now := w.now + second
	retired := signingKey(2, store.KeyRetiring)
	retired.RetiringAt, retired.VerifyUntil = now, now+25*hour
	third := signingKey(5, store.KeyActive)
	third.ActivatedAt = now
	w.must(w.rotate("acme", third, signingKey(6, store.KeyNext), retired, again[2], again[3], again[4]))
	jwks := string(w.tx.Get(store.JWKSPath("acme")).Bytes)
	for n, want := range map[int]int{1: 1, 2: 1, 3: 1, 4: 0, 5: 1, 6: 1} {
		if got := strings.Count(jwks, signingKey(n, store.KeyActive).KID); got != want {
			t.Errorf("key %d is %d times in the published set, want %d", n, got, want)
		}
	}
	slug, at, ok := w.tx.NextExpiry()
	assert.True(t, ok, "a key must be due to expire")
	assert.Equal(t, "acme", slug)
	assert.Equal(t, begin+hour, at, "next expiry")
}

// A grace period of zero means that the key expires now, not never.
func TestKeyWithZeroGraceExpiresImmediately(t *testing.T) {
	w := populated(t)
	ks := rotatedKeys(w)
	ks[2].VerifyUntil = w.now + second // the time of the command itself
	w.must(w.rotate("acme", ks...))
	if slug, at, _ := w.tx.NextExpiry(); slug != "acme" || at != ks[2].VerifyUntil {
		t.Errorf("the next end is that of %q at %s, want acme at %s", slug, at, ks[2].VerifyUntil)
	}
	w.must(w.rotate("acme", ks[0], ks[1], ks[3], ks[4]))
	if jwks := string(w.tx.Get(store.JWKSPath("acme")).Bytes); strings.Contains(jwks, ks[2].KID) {
		t.Errorf("the key without grace is still published: %s", jwks)
	}
	never := ks[2]
	other := signingKey(50, store.KeyActive)
	never.KID, never.PublicJWK, never.VerifyUntil = other.KID, other.PublicJWK, 0
	refusal := w.do(w.rotate("acme", ks[0], ks[1], never, ks[3], ks[4])).Refusal
	require.NotNil(t, refusal, "a retiring key without an end must be refused")
	assert.Equal(t, store.CodeInvalid, refusal.Code, "code of %v", refusal)
}

func TestRetiringKeyCannotExpireEarlier(t *testing.T) {
	moved := func(by store.Time) func(*world) []mutation.Mutation {
		retiring := signingKey(3, store.KeyRetiring)
		retiring.VerifyUntil += by
		return keys(signingKey(1, store.KeyActive), signingKey(2, store.KeyNext), retiring)
	}
	check(t, []rule{
		accepts("later", moved(1), store.KeysetPath("acme")),
		rejects("earlier", moved(-1), store.CodeRefused, "must stay published"),
	})
}
