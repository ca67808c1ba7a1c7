package applier

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func mirrorWorld(t *testing.T) *world {
	w := populated(t)
	w.must(w.system(mutation.SysLevel, mutation.Raise{Level: mutation.MirrorLevel}))
	return w
}

func mirrorToken(id string, tenants ...string) mutation.MirrorToken {
	return mutation.MirrorToken{ID: id, Hash: "hash-" + id, Name: "login", AllTenants: tenants == nil, Tenants: tenants}
}

func (w *world) mirrorRecord(id string) (r mutation.MirrorRecord) {
	w.tx.System(MirrorPath(id), &r)
	return r
}

func TestMirrorTokenIsValidated(t *testing.T) {
	w := mirrorWorld(t)
	w.must(w.system(mutation.SysTokenMirror, mirrorToken("m1", "acme")))
	w.must(w.system(mutation.SysTokenMirror, mirrorToken("m1", "acme"))) // repeating the command succeeds
	w.must(w.system(mutation.SysToken, oneUse("t1", "reader", "ci")))

	otherSecret, expired, both := mirrorToken("m1", "acme"), mirrorToken("m2"), mirrorToken("m2", "acme")
	otherSecret.Hash, expired.ExpiresAt, both.AllTenants = "other", w.now, true
	for name, c := range map[string]struct {
		change mutation.Mutation
		want   store.Code
	}{
		"ID of another mirror token": {change: w.system(mutation.SysTokenMirror, otherSecret), want: store.CodeExists},
		"ID of a login token": {
			change: w.system(mutation.SysTokenMirror, mirrorToken("t1")),
			want:   store.CodeExists,
		},
		"login token with its ID": {
			change: w.system(mutation.SysToken, oneUse("m1", "reader", "ci2")),
			want:   store.CodeExists,
		},
		"already expired":      {change: w.system(mutation.SysTokenMirror, expired), want: store.CodeInvalid},
		"some and all tenants": {change: w.system(mutation.SysTokenMirror, both), want: store.CodeInvalid},
		"no tenants": {
			change: w.system(mutation.SysTokenMirror, mutation.MirrorToken{ID: "m2"}),
			want:   store.CodeInvalid,
		},
		"missing tenant": {
			change: w.system(mutation.SysTokenMirror, mirrorToken("m2", "acme", "initech")),
			want:   store.CodeNotFound,
		},
		"exchange for a certificate": {
			change: w.system(mutation.SysEnrol, use("m1", "key", "c1", "mirror", "login")),
			want:   store.CodeDenied,
		},
	} {
		if refusal := w.do(c.change).Refusal; refusal == nil || refusal.Code != c.want {
			t.Errorf("%s: got %v, want %s", name, refusal, c.want)
		}
	}
}

func TestMirrorTokenRevocationIsKeptForever(t *testing.T) {
	w := mirrorWorld(t)
	token := mirrorToken("m1", "acme", "globex")
	token.ExpiresAt = w.now + hour
	w.must(w.system(mutation.SysTokenMirror, token))
	if got := w.mirrorRecord("m1").TenantUIDs["globex"]; got != w.tx.TenantUID("globex") {
		t.Errorf("the record has UID %q", got)
	}

	w.now += 2 * hour // an expired token can still be revoked
	w.must(w.system(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: "m1"}))
	revokedAt := w.now

	w.now += 1000 * 24 * hour
	login := oneUse("t1", "reader", "ci") // creating a token deletes the old records of other tokens
	login.ExpiresAt = w.now + hour
	w.must(w.system(mutation.SysToken, login))
	w.must(w.system(mutation.SysTokenMirror, mirrorToken("m2")))
	w.must(w.system(mutation.SysTokenMirror, token)) // a very late retry of the token's creation
	w.must(w.system(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: "m1"}))
	if r := w.mirrorRecord("m1"); r.State(w.now) != mutation.TokenRevoked || r.RevokedAt != revokedAt {
		t.Errorf("got %+v, want it revoked at %s", r, revokedAt)
	}
}

func TestMirrorTokenLimitCountsOnlyValidTokens(t *testing.T) {
	w := mirrorWorld(t)
	for i := range MaxTokens {
		id := fmt.Sprint("m", i)
		w.fatal(w.tx.PutSystem(MirrorPath(id), mutation.MirrorRecord{MirrorToken: mirrorToken(id)}))
	}
	create := w.system(mutation.SysTokenMirror, mirrorToken("more"))
	if refusal := w.do(create).Refusal; refusal == nil || refusal.Code != store.CodeRefused {
		t.Errorf("got %v, want a refusal", refusal)
	}
	w.must(w.system(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: "m0"}))
	w.must(create)
}
