package loginrules

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

// generator draws claims and rules from few enough names and values that they often match.
type generator struct{ *rand.Rand }

func (g generator) pick(items ...string) string { return items[g.IntN(len(items))] }

func (g generator) text() string {
	return g.pick("a", "b", "/a", "/a/b", "/a/b/c", "/ab", "//", "//b", "/", "a/b", "k@x", "K@X", "\u212a@x", "é@x", "É@x", "u1", "corp|u1", "p-u1", "true")
}

func (g generator) value(depth int) any {
	switch g.IntN(6 - depth) {
	case 0:
		return true
	case 1, 2:
		return g.text()
	case 3:
		return []any{g.text(), g.value(depth + 1)}
	}
	return map[string]any{g.pick("roles", "a", "b.c"): g.value(depth + 1), g.text(): g.value(depth + 1)}
}

func (g generator) user() User {
	set := claims.Set{"sub": "u1"}
	for range g.IntN(5) {
		set[g.pick("groups", "email", "realm", "realm.roles")] = g.value(0)
	}
	for _, special := range []struct {
		name  string
		value any
	}{
		{"email_verified", g.IntN(3) > 0}, {"email_verified", true}, {ClaimPartial, true}, {"hasgroups", true},
		{"_claim_names", map[string]any{g.pick("groups", "realm"): "src"}}, {ClaimOverridden, map[string]any{g.pick("groups", "email", "realm"): g.value(0)}},
	} {
		if g.IntN(5) == 0 {
			set[special.name] = special.value
		}
	}
	return User{Claims: set}
}

func (g generator) rules(most int) (rules []Rule) {
	for range g.IntN(most + 1) {
		rule := Rule{}
		for range 1 + g.IntN(4)/3 {
			rule[g.pick("sub", "groups", "groups", "email", "email", "realm", "realm.roles", "realm/roles", "realm.a", "realm.b.c")] = g.text()
		}
		rules = append(rules, rule)
	}
	return rules
}

// compareFactsWithClaims issues a token, and then writes new rules. It returns how many of these grant the token.
func compareFactsWithClaims(t *testing.T, seed uint64) (granted, refused int) {
	g := generator{rand.New(rand.NewPCG(seed, 0))}
	user, login := g.user(), reader.Login{Upstream: "corp"}
	if g.IntN(3) == 0 {
		login.SubjectPrefix = new(g.pick("", "p-"))
	}
	revoke := func(l *reader.Login, prefix string) {
		for i, rule := range g.rules(2) {
			l.Revocations = append(l.Revocations, reader.SessionRevocation{ID: fmt.Sprint(prefix, i), Claims: rule})
		}
	}
	revoke(&login, "before")
	atLogin := MatchingRevocations(&login, user)
	request := Request{Client: "app", Scopes: []string{"root"}, Named: []string{"api"}, DependsOn: func(string) []string { return []string{"admin"} }}
	var stamp Stamp
	stamp.SetPerson(&reader.Tenant{UID: "uid", Login: &login}, fmt.Sprint(seed), user, request)
	if stamp.Facts == nil {
		return 0, 0
	}

	for range 30 {
		later := login
		later.Allow, later.Deny = append(g.rules(20), g.rules(1)...), g.rules(2)
		if restriction := (reader.Restriction{Allow: g.rules(30)}); g.IntN(2) == 0 {
			*[]*string{&restriction.Client, &restriction.Scope, &restriction.Resource}[g.IntN(3)] = g.pick("app", "admin", "api")
			later.Restrict = []reader.Restriction{restriction}
		}
		revoke(&later, "after")

		d := Decide(&later, user, request)
		want := d.Refusal == nil && RevokedBy(&later, user, atLogin) == nil
		dropped, err := stamp.CheckPerson(&reader.Tenant{UID: "uid", Login: &later}, fmt.Sprint(seed), request)
		sameTarget := func(a, b *Refusal) bool { return a.Target == b.Target }
		droppedDiffer := want && !slices.EqualFunc(dropped, d.Dropped, sameTarget)
		if (err == nil) != want || droppedDiffer {
			t.Fatalf("seed %d: the facts give %v without %v, but the claims %t without %v\nuser %v\nlogin %+v", seed, err, dropped, want, d.Dropped, user.Claims, later)
		}
		if want {
			granted++
		} else {
			refused++
		}
	}
	return granted, refused
}

func TestFactsDecideLikeClaimsUnderLaterRules(t *testing.T) {
	var granted, refused int
	for seed := range uint64(1500) {
		g, r := compareFactsWithClaims(t, seed)
		granted, refused = granted+g, refused+r
	}
	if min(granted, refused) < 2000 {
		t.Errorf("%d tokens were granted and %d refused", granted, refused)
	}
}

func FuzzFacts(f *testing.F) {
	f.Add(uint64(0))
	f.Fuzz(func(t *testing.T, seed uint64) { compareFactsWithClaims(t, seed) })
}

func TestStampWithTooManyFactsEndsWithEveryRelevantChange(t *testing.T) {
	var groups []any
	for i := range maxFacts {
		groups = append(groups, fmt.Sprint(i))
	}
	var dependencies []string
	request := Request{Scopes: []string{"root"}, DependsOn: func(string) []string { return dependencies }}
	for name, change := range map[string]func(*reader.Tenant){
		"nothing":     func(t *reader.Tenant) { t.DisplayName, t.Login.MaxSession = "Acme", 1 },
		"deny":        func(t *reader.Tenant) { t.Login.Deny = []Rule{{"groups": "7"}} },
		"allow":       func(t *reader.Tenant) { t.Login.Allow = nil },
		"restriction": func(t *reader.Tenant) { t.Login.Restrict = []reader.Restriction{{Client: "app"}} },
		"revocation":  func(t *reader.Tenant) { t.Login.Revocations = []reader.SessionRevocation{{ID: "r"}} },
		"upstream":    func(t *reader.Tenant) { t.Login.Upstream = "other" },
		"resources":   func(t *reader.Tenant) { t.Resources = []reader.Resource{{URI: "api", IntrospectionClient: "app"}} },
		"dependency":  func(*reader.Tenant) { dependencies = []string{"admin"} },
	} {
		dependencies = nil
		tenant := &reader.Tenant{Login: &reader.Login{Upstream: "corp", Allow: []Rule{{"groups": "7"}}}}
		var stamp Stamp
		stamp.SetPerson(tenant, "id", User{Claims: claims.Set{"sub": "u1", "groups": groups}}, request)
		change(tenant)
		_, err := stamp.CheckPerson(tenant, "id", request)
		assert.Nil(t, stamp.Facts, name)
		assert.True(t, stamp.IsPerson(), "%s: IsPerson", name)
		if name == "nothing" {
			assert.NoError(t, err, name)
		} else {
			assert.Error(t, err, name)
		}
	}
}

func TestStampCheckPerson(t *testing.T) {
	const allow = `"allow": [{"groups": "eng"}]`
	var stamp Stamp
	stamp.SetPerson(&reader.Tenant{Login: parseLogin(t, allow)}, "id", parseUser(t, `"groups": "eng"`), Request{})
	if person, service := stamp.IsPerson(), new(Stamp).IsPerson(); !person || service {
		t.Errorf("IsPerson() = %t for a person and %t for a service, want true and false", person, service)
	}
	for _, tt := range []struct {
		name   string
		change func(*reader.Login)
		reason string
	}{
		{"unchanged", func(*reader.Login) {}, ""},
		{"later feature", func(l *reader.Login) { l.Requires = []string{"hours"} }, `requires "hours"`},
		{"upstream", func(l *reader.Login) { l.Upstream, l.SubjectPrefix = "other", new("corp|") }, "has changed"},
		{"subject prefix", func(l *reader.Login) { l.SubjectPrefix = new("") }, "has changed"},
		{"revocation", func(l *reader.Login) { l.Revocations = []reader.SessionRevocation{{ID: "r1"}} }, "revocation r1"},
		{"deny rule", func(l *reader.Login) { l.Deny = []Rule{{"sub": "u1"}} }, "login.deny"},
	} {
		login := parseLogin(t, allow)
		tt.change(login)
		_, err := stamp.CheckPerson(&reader.Tenant{Login: login}, "id", Request{})
		wantError(t, tt.name, err, tt.reason)
	}
}

// Providers and gates of different versions must compute the same hashes.
func TestFactsKeepTheirEncoding(t *testing.T) {
	var stamp Stamp
	tenant := &reader.Tenant{UID: "uid", Login: parseLogin(t, "")}
	stamp.SetPerson(tenant, "id", parseUser(t, `"groups": "/eng/web"`), Request{})
	var got []string
	for tag := range slices.Chunk(stamp.Facts, tagSize) {
		got = append(got, fmt.Sprintf("%x", tag))
	}
	const subgroup = "58a984a135" // gates of 1.13.0 never ask for this fact
	assert.ElementsMatch(t, []string{"154cbdc256", "7404f4ad08", "96759c2c18", "b88bba8bd1", "e71d5b8c61", subgroup}, got)
}

func TestSegmentsOfGroupsDoNotCountTowardTheLimitOfFacts(t *testing.T) {
	var groups []any
	for i := range maxFacts - 10 {
		groups = append(groups, fmt.Sprint("/projects/p", i))
	}
	tenant := &reader.Tenant{Login: parseLogin(t, `"allow": [{"sub": "u1"}]`)}
	var stamp Stamp
	stamp.SetPerson(tenant, "id", User{Claims: claims.Set{"sub": "u1", "groups": groups}}, Request{})

	tenant.Login.Deny = []Rule{{"groups": "others"}}
	_, err := stamp.CheckPerson(tenant, "id", Request{})
	assert.NoError(t, err, "after another group's lockout")
	for i := range groups {
		tenant.Login.Deny = []Rule{{"groups": fmt.Sprint("p", i)}}
		_, err = stamp.CheckPerson(tenant, "id", Request{})
		require.ErrorContains(t, err, "login.deny", "after the lockout of p%d", i)
	}
}

// The search for nested names stops at the limit, so facts could miss a claim that a later rule denies.
func TestStampWithTooManyClaimNamesHasNoFacts(t *testing.T) {
	user := User{Claims: claims.Set{"sub": "u1"}}
	for i := range maxFacts {
		user.Claims[fmt.Sprint("empty", i)] = ""
	}
	var stamp Stamp
	stamp.SetPerson(&reader.Tenant{Login: parseLogin(t, "")}, "id", user, Request{})
	if stamp.Facts != nil || stamp.Rules == nil {
		t.Errorf("got %+v, want only a digest of the rules", stamp)
	}
}
