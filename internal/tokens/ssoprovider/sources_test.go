package ssoprovider

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Comparing every pair of groups would take longer than the tests may run.
func TestMergeClaimsJoinsLongLists(t *testing.T) {
	groups := []any{"1", json.Number("1"), map[string]any{"id": "1"}}
	for i := range 400_000 {
		groups = append(groups, "group"+strconv.Itoa(i))
	}
	last := len(groups) - 1
	merged := mergeClaims(claims.Set{"groups": groups[1:last]}, claims.Set{"groups": groups})["groups"].([]any)
	require.Equal(t, len(groups), len(merged), "number of groups")
	assert.Equal(t, "1", merged[last-1])
	assert.Equal(t, groups[last], merged[last])
}

func TestRecheckReplacesClaimsBySource(t *testing.T) {
	parse := func(idToken, userinfo string) sources {
		a, _ := claims.Parse([]byte(idToken))
		b, _ := claims.Parse([]byte(userinfo))
		return sources{exactClaims{a}, exactClaims{b}}
	}
	login := &reader.Login{
		Allow:    []map[string]string{{"groups": "eng", "iss": "i", "acr": "gold"}},
		Deny:     []map[string]string{{"realm.roles": "left"}},
		Restrict: []reader.Restriction{{Client: "wiki", Allow: []map[string]string{{"team": "sre"}}}},
	}
	for _, c := range []struct {
		name              string
		login, recheck    sources
		want, unconfirmed string
	}{
		{"both answer", parse(`{"groups":["a"],"name":"A"}`, `{"groups":["b"],"name":"A"}`), parse(`{"groups":["c"]}`, `{"name":"B"}`), `{"groups":["c"],"name":"B"}`, ""},
		{"userinfo wins over a missing ID token", parse(`{"groups":["a","b"],"iss":"i"}`, `{"groups":["a","b"]}`), parse(``, `{"groups":["a"]}`), `{"groups":["a"],"iss":"i"}`, ""},
		{"the ID token wins over failed userinfo", parse(`{"groups":["a","b"]}`, `{"groups":["a","b"],"name":"A"}`), parse(`{"groups":["a"]}`, ``), `{"groups":["a"],"name":"A"}`, ""},
		{"the ID token now has the whole list", parse(`{}`, `{"groups":["a"]}`), parse(`{"groups":["a","b"]}`, ``), `{"groups":["a","b"]}`, ""},
		{"it has only a part", parse(`{"name":"A"}`, `{"groups":["a","b"]}`), parse(`{"groups":["a"],"name":"B"}`, ``), `{"groups":["a","b"],"name":"A"}`, "groups"},
		{"it leaves the list to userinfo", parse(`{"groups":["a"]}`, `{"groups":["a"]}`), parse(`{}`, ``), `{"groups":["a"]}`, "groups"},
		{"or a nested one", parse(`{"realm":{"roles":["left"]}}`, `{"realm":{"roles":["left"]}}`), parse(`{"realm":{}}`, ``), `{"realm":{"roles":["left"]}}`, "realm.roles"},
		{"or one that no rule names", parse(`{"tags":["a"]}`, `{"tags":["a"]}`), parse(`{}`, ``), `{}`, ""},
		{"an empty list is omitted", parse(`{"groups":["a"]}`, `{"groups":["a"]}`), parse(``, `{}`), `{}`, ""},
		{"only the missing ID token had it", parse(`{"groups":["a"]}`, `{}`), parse(``, `{}`), `{"groups":["a"]}`, "groups"},
		{"only failed userinfo had it", parse(`{}`, `{"team":"sre"}`), parse(`{}`, ``), `{"team":"sre"}`, "team"},
		{"a shorter ID token and failed userinfo", parse(`{"team":"sre"}`, `{"team":"sre"}`), parse(`{}`, ``), `{"team":"sre"}`, "team"},
		{"userinfo omits an empty value", parse(`{"team":"sre"}`, `{"team":"sre"}`), parse(``, `{}`), `{}`, ""},
		{"nested", parse(`{"realm":{"roles":["left"]}}`, `{"realm":{"id":1}}`), parse(``, `{"realm":{"id":2}}`), `{"realm":{"id":2,"roles":["left"]}}`, "realm.roles"},
		{"how the user logged in", parse(`{"acr":"gold","auth_time":1}`, `{}`), parse(`{"acr":"none","amr":["x"],"auth_time":2}`, `{}`), `{"acr":"gold","auth_time":1}`, ""},
		{"userinfo cannot change that", parse(`{"acr":"gold"}`, `{}`), parse(``, `{"acr":"none","amr":["x"]}`), `{"acr":"gold"}`, ""},
		{"the same address stays verified", parse(`{"email":"a","email_verified":true}`, `{}`), parse(``, `{"email":"a"}`), `{"email":"a","email_verified":true}`, ""},
		{"another address does not", parse(`{"email":"a","email_verified":true,"xms_edov":true}`, `{}`), parse(``, `{"email":"b","xms_edov":true}`), `{"email":"b"}`, ""},
	} {
		stored, user := c.login, mergeClaims(c.login.IDToken.Set, c.login.Userinfo.Set)
		for round := range 2 { // a removed claim must not return with the next recheck
			var unconfirmed string
			user, unconfirmed = stored.update(c.recheck, user, login)
			if got, _ := json.Marshal(user); string(got) != c.want || unconfirmed != c.unconfirmed {
				t.Errorf("%s, round %d: got %s and %q, want %s and %q", c.name, round, got, unconfirmed, c.want, c.unconfirmed)
			}
		}
	}
}
