package applier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// oneUse returns a single-use token that expires an hour after begin.
func oneUse(id, role, name string) mutation.Token {
	return mutation.Token{ID: id, Hash: strings.Repeat("ab", 32), Role: role, Name: name, ExpiresAt: begin + hour}
}

// use returns the payload that the leader builds when a token is presented with a
// public key.
func use(id, key, serial, role, name string) mutation.Enrol {
	c := mutation.Certificate{Serial: serial, Role: role, Name: name, NotAfter: begin + 90*24*hour, IssuedAt: begin}
	if role == "node" {
		c.NodeID = "id-" + name
	}
	return mutation.Enrol{Token: id, PublicKey: key, Certificate: c, PEM: "certificate " + serial}
}

// after returns a rule's command for the system payload last, after applying those in
// before. A store.Time in before advances the clock.
func after(last any, before ...any) func(w *world) []mutation.Mutation {
	made := func(w *world, v any) mutation.Mutation {
		switch v := v.(type) {
		case mutation.Token:
			return w.system(mutation.SysToken, v)
		case mutation.TokenRevoke:
			return w.system(mutation.SysTokenRevoke, v)
		case mutation.Enrol:
			return w.system(mutation.SysEnrol, v)
		case mutation.Certificate:
			return w.system(mutation.SysCert, v)
		case mutation.Revoke:
			return w.system(mutation.SysRevoke, v)
		case mutation.Raise:
			return w.system(mutation.SysLevel, v)
		case mutation.MirrorToken:
			return w.system(mutation.SysTokenMirror, v)
		case mutation.Trust:
			return w.system(mutation.SysTrust, v)
		case mutation.TrustDelete:
			return w.system(mutation.SysTrustDelete, v)
		case mutation.Login:
			return w.system(mutation.SysLogin, v)
		case mutation.LoginExpiry:
			return w.system(mutation.SysLoginExpire, v)
		}
		w.t.Fatalf("unsupported payload %T", v)
		return mutation.Mutation{}
	}
	return func(w *world) []mutation.Mutation {
		for _, v := range before {
			if passed, ok := v.(store.Time); ok {
				w.now += passed
				continue
			}
			w.must(made(w, v))
		}
		return one(made(w, last))
	}
}

func bound(t mutation.Token, tenant string) mutation.Token { t.Tenant = tenant; return t }

func TestTokens(t *testing.T) {
	ana, n1 := oneUse("t1", "operator", "ana"), oneUse("t2", "node", "n1")
	usedAna, usedN1 := use("t1", "key-a", "a1", "operator", "ana"), use("t2", "key-n", "b1", "node", "n1")
	another := use("t1", "key-b", "a2", "operator", "ana")
	late := ana
	late.ExpiresAt = begin - second
	longer := ana
	longer.ExpiresAt += hour
	stolen := usedN1
	stolen.Token, stolen.Certificate.Serial, stolen.Certificate.Name = "t3", "b9", "n3"
	revoked := mutation.TokenRevoke{ID: "t1"}
	const path, day = "system/tokens/t1.json", 24 * hour
	check(t, []rule{
		{"a token is recorded", after(ana), "", "", path, ""},
		{"the same token again changes nothing", after(ana, ana), "", "", "", ""},
		{"a retry does not extend the token", after(longer, ana), "", "", "", ""},
		{"a duplicate token ID", after(oneUse("t1", "operator", "bob"), ana), store.CodeExists, "token t1 already exists", "", ""},
		{"a token that is already expired", after(late), store.CodeInvalid, "would expire before it is created", "", ""},
		{"a token for a tenant", after(bound(ana, "acme")), "", "", path, ""},
		{"a token for a missing tenant", after(bound(ana, "nobody")), store.CodeNotFound, "nobody", "", ""},
		{"a token for a name that a node has", after(n1, cert("c1", "n1", "id1")), store.CodeExists, `a node named "n1" already exists in the cluster`, "", ""},
		{"two tokens for one name", after(oneUse("t9", "operator", "ana"), ana), "", "", "system/tokens/t9.json", ""},
		{"a token for a name that a person has", after(oneUse("t9", "operator", "ana"), ana, usedAna), store.CodeExists, `name "ana" is already in use: the operator with that name has a certificate that expires at 2026-04-05`, "", ""},
		{"the same name of another role", after(oneUse("t9", "admin", "ana"), ana, usedAna), "", "", "system/tokens/t9.json", ""},
		{"a name is free when its certificate has expired", after(func() mutation.Token { v := oneUse("t9", "operator", "ana"); v.ExpiresAt += 91 * day; return v }(), ana, usedAna, 91*day), "", "", path + " system/tokens/t9.json", ""},
		{"a node keeps its name beyond its certificate", after(func() mutation.Token { v := oneUse("t9", "node", "n1"); v.ExpiresAt += 91 * day; return v }(), n1, usedN1, 91*day), store.CodeExists, `a node named "n1"`, "", ""},

		{"a token is revoked", after(revoked, ana), "", "", path, ""},
		{"a revoked token is revoked once", after(revoked, ana, revoked), "", "", "", ""},
		{"revoking an expired token changes nothing", after(revoked, ana, hour), "", "", "", ""},
		{"a used token cannot be revoked", after(revoked, ana, usedAna), store.CodeRefused, "was already used at 2026-01-05T10:", "", ""},
		{"no such token", after(revoked), store.CodeNotFound, `token "t1" not found`, "", ""},

		{"a token is used by a person", after(usedAna, ana), "", "", path + " " + CertPath("a1"), ""},
		{"a token is used by a node", after(usedN1, n1), "", "", "system/tokens/t2.json " + CertPath("b1"), ""},
		{"the same key again changes nothing", after(func() mutation.Enrol { v := usedAna; v.Certificate.Serial = "a7"; return v }(), ana, usedAna), "", "", "", ""},
		{"the same key again after the token expired", after(usedAna, ana, usedAna, 2*hour), "", "", "", ""},
		{"another key for a used token", after(another, ana, usedAna), store.CodeDenied, "token t1 was already used at 2026-01-05T10:", "", ""},
		{"an expired token", after(usedAna, ana, hour), store.CodeDenied, "token t1 expired at 2026-01-05T11:00:00Z", "", ""},
		{"a revoked token", after(usedAna, ana, revoked), store.CodeDenied, "token t1 was revoked at", "", ""},
		{"an unknown token", after(usedAna), store.CodeDenied, "token t1 is not known to this cluster", "", ""},
		{"a token of another name", after(use("t1", "k", "a1", "operator", "bob"), ana), store.CodeInternal, "token t1 is for operator/ana, but the certificate is for operator/bob", "", ""},
		{"a token of another role", after(use("t1", "k", "a1", "admin", "ana"), ana), store.CodeInternal, "token t1 is for operator/ana", "", ""},
		{"a name that was taken meanwhile", after(use("t9", "k", "a2", "operator", "ana"), ana, oneUse("t9", "operator", "ana"), usedAna), store.CodeExists, `name "ana" is already in use`, "", ""},
		{"a node's name that was taken meanwhile", after(usedN1, n1, cert("c1", "n1", "id1")), store.CodeExists, `a node named "n1"`, "", ""},
		{"a node ID that is in use", after(stolen, n1, usedN1, oneUse("t3", "node", "n3")), store.CodeExists, `node ID id-n1 is already used by node "n1"`, "", ""},
		{"a node that was removed", after(stolen, n1, usedN1, oneUse("t3", "node", "n3"), mutation.Revoke{NodeID: "id-n1", Why: "removed by unix/0"}), store.CodeDenied, "was removed from this cluster", "", ""},
		{"a serial is issued once", after(use("t9", "k", "a1", "operator", "bob"), ana, usedAna, oneUse("t9", "operator", "bob")), store.CodeExists, "certificate a1 already exists", "", ""},
		{"a tenant that is gone", func(w *world) []mutation.Mutation {
			ms := after(use("t9", "k", "a1", "reader", "ci"), bound(oneUse("t9", "reader", "ci"), "globex"))(w)
			w.must(w.delete(mutation.TenantDelete, "globex", "", 0))
			return ms
		}, store.CodeDenied, "token t9 was revoked at", "", ""},

		{"a new token prunes tokens used a day ago", after(func() mutation.Token { v := oneUse("t9", "node", "n9"); v.ExpiresAt += 2 * day; return v }(), ana, usedAna, n1, day), "", "", path + " system/tokens/t9.json", ""},
		{"an enrollment prunes tokens that expired a day ago", after(func() mutation.Enrol { v := use("t9", "k", "a9", "node", "n9"); return v }(),
			ana, func() mutation.Token { v := oneUse("t9", "node", "n9"); v.ExpiresAt += 3 * day; return v }(), day+2*hour), "", "", path + " system/tokens/t9.json " + CertPath("a9"), ""},
		{"a refused enrollment prunes nothing", after(use("t9", "k", "a9", "node", "n9"), ana, day+2*hour), store.CodeDenied, "not known", "", ""},
	})
}

func TestEnrollmentTokenCountIsBounded(t *testing.T) {
	w := populated(t)
	for i := range MaxTokens - 1 { // stored directly, because each new token scans all existing ones
		id := fmt.Sprint("x", i)
		w.fatal(w.tx.PutSystem(TokenPath(id), mutation.TokenRecord{Token: oneUse(id, "operator", id)}))
	}
	w.must(w.system(mutation.SysToken, oneUse("last", "operator", "last")))
	more := w.system(mutation.SysToken, func() mutation.Token { v := oneUse("more", "operator", "more"); v.ExpiresAt += 48 * hour; return v }())
	res := w.do(more)
	if res.Refusal == nil || res.Refusal.Code != store.CodeRefused || !strings.Contains(res.Refusal.Message, "reached its limit of 1000 tokens") {
		t.Fatalf("one more: %v", res.Refusal)
	}
	w.now = begin + hour + store.Time(0).Add(TokenMemory)
	w.must(more)
	var left []string
	for d := range w.tx.Scan(TokensPrefix) {
		left = append(left, d.Path)
	}
	if want := []string{TokenPath("more")}; !slices.Equal(left, want) {
		t.Errorf("%d tokens are left, want %v", len(left), want)
	}
}

// The record of a used token must survive a snapshot, because a retry may reach
// a node that was restored from one.
func TestUsedTokenRecordsTheIssuedCertificate(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysToken, oneUse("t1", "operator", "ana")))
	made := w.now
	w.must(w.system(mutation.SysEnrol, use("t1", "key-a", "a1", "operator", "ana")))
	w.restart()
	var got mutation.TokenRecord
	want := mutation.TokenRecord{Token: oneUse("t1", "operator", "ana"), CreatedAt: made, CreatedBy: actor, UsedAt: w.now, PublicKey: "key-a", Serial: "a1", PEM: "certificate a1"}
	if !w.tx.System(TokenPath("t1"), &got) || got != want {
		t.Errorf("the record is %+v, want %+v", got, want)
	}
	for now, want := range map[store.Time]string{w.now: "used", begin + 2*hour: "used"} {
		if state, since := got.State(now); state != want || since != w.now {
			t.Errorf("at %s it is %s since %s", now, state, since)
		}
	}
}

func TestTokenRetryMustComeFromItsCreator(t *testing.T) {
	w := mirrorWorld(t)
	for _, m := range []mutation.Mutation{
		w.system(mutation.SysToken, oneUse("t1", "reader", "ci")),
		w.system(mutation.SysTokenMirror, mirrorToken("m1")),
	} {
		w.must(m)
		w.must(m)
		retry := w.command(m)
		retry.Actor = "operator/bob"
		wantResult(t, string(m.Kind), w.apply(retry), store.CodeExists, "already exists")
	}
}

func TestTokenMustOutliveItsCreation(t *testing.T) {
	level := mutation.Raise{Level: mutation.MirrorLevel}
	login, mirror := oneUse("t1", "reader", "ci"), mirrorToken("m1")
	mirror.ExpiresAt = login.ExpiresAt
	check(t, []rule{
		accepts("valid login token", at(login.ExpiresAt-1, after(login)), TokenPath("t1")),
		rejects("expired login token", at(login.ExpiresAt, after(login)), store.CodeInvalid, "would expire"),
		accepts("valid mirror token", at(mirror.ExpiresAt-1, after(mirror, level)), MirrorPath("m1")),
		rejects("expired mirror token", at(mirror.ExpiresAt, after(mirror, level)), store.CodeInvalid, "would expire"),
	})
}
