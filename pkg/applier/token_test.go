package applier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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

// extended returns the token with an expiry that is later by the given time.
func extended(t mutation.Token, by store.Time) mutation.Token { t.ExpiresAt += by; return t }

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
	otherSerial := usedAna
	otherSerial.Certificate.Serial = "a7"
	revoked := mutation.TokenRevoke{ID: "t1"}
	const path, day = "system/tokens/t1.json", 24 * hour
	check(t, []rule{
		{fact: "a token is recorded", command: after(ana), changes: path},
		{fact: "the same token again changes nothing", command: after(ana, ana)},
		{fact: "a retry does not extend the token", command: after(longer, ana)},
		{
			fact:    "a duplicate token ID",
			command: after(oneUse("t1", "operator", "bob"), ana),
			code:    store.CodeExists,
			says:    "token t1 already exists",
		},
		{
			fact:    "a token that is already expired",
			command: after(late),
			code:    store.CodeInvalid,
			says:    "would expire before it is created",
		},
		{fact: "a token for a tenant", command: after(bound(ana, "acme")), changes: path},
		{
			fact:    "a token for a missing tenant",
			command: after(bound(ana, "nobody")),
			code:    store.CodeNotFound,
			says:    "nobody",
		},
		{
			fact:    "a token for a name that a node has",
			command: after(n1, cert("c1", "n1", "id1")),
			code:    store.CodeExists,
			says:    `a node named "n1" already exists in the cluster`,
		},
		{
			fact:    "two tokens for one name",
			command: after(oneUse("t9", "operator", "ana"), ana),
			changes: "system/tokens/t9.json",
		},
		{
			fact:    "a token for a name that a person has",
			command: after(oneUse("t9", "operator", "ana"), ana, usedAna),
			code:    store.CodeExists,
			says:    `name "ana" is already in use: the operator with that name has a certificate that expires at 2026-04-05`,
		},
		{
			fact:    "the same name of another role",
			command: after(oneUse("t9", "admin", "ana"), ana, usedAna),
			changes: "system/tokens/t9.json",
		},
		{
			fact:    "a name is free when its certificate has expired",
			command: after(extended(oneUse("t9", "operator", "ana"), 91*day), ana, usedAna, 91*day),
			changes: path + " system/tokens/t9.json",
		},
		{
			fact:    "a node keeps its name beyond its certificate",
			command: after(extended(oneUse("t9", "node", "n1"), 91*day), n1, usedN1, 91*day),
			code:    store.CodeExists,
			says:    `a node named "n1"`,
		},

		{fact: "a token is revoked", command: after(revoked, ana), changes: path},
		{fact: "a revoked token is revoked once", command: after(revoked, ana, revoked)},
		{fact: "revoking an expired token changes nothing", command: after(revoked, ana, hour)},
		{
			fact:    "a used token cannot be revoked",
			command: after(revoked, ana, usedAna),
			code:    store.CodeRefused,
			says:    "was already used at 2026-01-05T10:",
		},
		{fact: "no such token", command: after(revoked), code: store.CodeNotFound, says: `token "t1" not found`},

		{fact: "a token is used by a person", command: after(usedAna, ana), changes: path + " " + CertPath("a1")},
		{
			fact:    "a token is used by a node",
			command: after(usedN1, n1),
			changes: "system/tokens/t2.json " + CertPath("b1"),
		},
		{fact: "the same key again changes nothing", command: after(otherSerial, ana, usedAna)},
		{fact: "the same key again after the token expired", command: after(usedAna, ana, usedAna, 2*hour)},
		{
			fact:    "another key for a used token",
			command: after(another, ana, usedAna),
			code:    store.CodeDenied,
			says:    "token t1 was already used at 2026-01-05T10:",
		},
		{
			fact:    "an expired token",
			command: after(usedAna, ana, hour),
			code:    store.CodeDenied,
			says:    "token t1 expired at 2026-01-05T11:00:00Z",
		},
		{
			fact:    "a revoked token",
			command: after(usedAna, ana, revoked),
			code:    store.CodeDenied,
			says:    "token t1 was revoked at",
		},
		{
			fact:    "an unknown token",
			command: after(usedAna),
			code:    store.CodeDenied,
			says:    "token t1 is not known to this cluster",
		},
		{
			fact:    "a token of another name",
			command: after(use("t1", "k", "a1", "operator", "bob"), ana),
			code:    store.CodeInternal,
			says:    "token t1 is for operator/ana, but the certificate is for operator/bob",
		},
		{
			fact:    "a token of another role",
			command: after(use("t1", "k", "a1", "admin", "ana"), ana),
			code:    store.CodeInternal,
			says:    "token t1 is for operator/ana",
		},
		{
			fact:    "a name that was taken meanwhile",
			command: after(use("t9", "k", "a2", "operator", "ana"), ana, oneUse("t9", "operator", "ana"), usedAna),
			code:    store.CodeExists,
			says:    `name "ana" is already in use`,
		},
		{
			fact:    "a node's name that was taken meanwhile",
			command: after(usedN1, n1, cert("c1", "n1", "id1")),
			code:    store.CodeExists,
			says:    `a node named "n1"`,
		},
		{
			fact:    "a node ID that is in use",
			command: after(stolen, n1, usedN1, oneUse("t3", "node", "n3")),
			code:    store.CodeExists,
			says:    `node ID id-n1 is already used by node "n1"`,
		},
		{
			fact: "a node that was removed",
			command: after(stolen, n1, usedN1, oneUse("t3", "node", "n3"),
				mutation.Revoke{NodeID: "id-n1", Why: "removed by unix/0"}),
			code: store.CodeDenied,
			says: "was removed from this cluster",
		},
		{
			fact:    "a serial is issued once",
			command: after(use("t9", "k", "a1", "operator", "bob"), ana, usedAna, oneUse("t9", "operator", "bob")),
			code:    store.CodeExists,
			says:    "certificate a1 already exists",
		},
		{
			fact: "a tenant that is gone",
			command: func(w *world) []mutation.Mutation {
				ms := after(use("t9", "k", "a1", "reader", "ci"), bound(oneUse("t9", "reader", "ci"), "globex"))(w)
				w.must(w.delete(mutation.TenantDelete, "globex", "", 0))
				return ms
			},
			code: store.CodeDenied,
			says: "token t9 was revoked at",
		},

		{
			fact:    "a new token prunes tokens used a day ago",
			command: after(extended(oneUse("t9", "node", "n9"), 2*day), ana, usedAna, n1, day),
			changes: path + " system/tokens/t9.json",
		},
		{
			fact: "an enrollment prunes tokens that expired a day ago",
			command: after(use("t9", "k", "a9", "node", "n9"),
				ana, extended(oneUse("t9", "node", "n9"), 3*day), day+2*hour),
			changes: path + " system/tokens/t9.json " + CertPath("a9"),
		},
		{
			fact:    "a refused enrollment prunes nothing",
			command: after(use("t9", "k", "a9", "node", "n9"), ana, day+2*hour),
			code:    store.CodeDenied,
			says:    "not known",
		},
	})
}

func TestEnrollmentTokenCountIsBounded(t *testing.T) {
	w := populated(t)
	for i := range MaxTokens - 1 { // stored directly, because each new token scans all existing ones
		id := fmt.Sprint("x", i)
		w.fatal(w.tx.PutSystem(TokenPath(id), mutation.TokenRecord{Token: oneUse(id, "operator", id)}))
	}
	w.must(w.system(mutation.SysToken, oneUse("last", "operator", "last")))
	more := w.system(mutation.SysToken, extended(oneUse("more", "operator", "more"), 48*hour))
	res := w.do(more)
	require.NotNil(t, res.Refusal, "one more token must be refused")
	require.Equal(t, store.CodeRefused, res.Refusal.Code, "code of %v", res.Refusal)
	require.Contains(t, res.Refusal.Message, "reached its limit of 1000 tokens")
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
	want := mutation.TokenRecord{
		Token:     oneUse("t1", "operator", "ana"),
		CreatedAt: made,
		CreatedBy: actor,
		UsedAt:    w.now,
		PublicKey: "key-a",
		Serial:    "a1",
		PEM:       "certificate a1",
	}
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
