//go:build linux

package ssoprovider

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

func TestAllowAndDenyRules(t *testing.T) {
	for _, c := range []struct {
		name, login, user string
		trustEmail        bool
		want              string // part of the reason; empty if the user is allowed
	}{
		{"item of a list", `{"allow": [{"groups": "eng"}]}`, `{"groups": ["a", "eng"]}`, false, ""},
		{"no substring", `{"allow": [{"groups": "eng"}]}`, `{"groups": "engineers"}`, false, "groups is engineers"},
		{"all claims of a rule", `{"allow": [{"groups": "eng", "hd": "acme.test"}]}`, `{"groups": "eng"}`, false, "sent no hd"},
		{"any rule", `{"allow": [{"groups": "eng"}, {"id": "9007199254740993"}]}`, `{"id": 9007199254740993}`, false, ""},
		{"nested claim", `{"allow": [{"realm_access.roles": "dev"}]}`, `{"realm_access": {"roles": ["dev"]}}`, false, ""},
		{"empty rule", `{"allow": [{}]}`, `{}`, false, "no rule"},
		{"verified email", `{"allow": [{"email": "a@x"}]}`, `{"email": "a@x", "email_verified": "true"}`, false, ""},
		{"unverified email", `{"allow": [{"email": "a@x"}]}`, `{"email": "a@x", "email_verified": false}`, false, "trust_email"},
		{"email without email_verified", `{"allow": [{"email": "a@x"}]}`, `{"email": "a@x"}`, false, "trust_email"},
		{"trusted email", `{"allow": [{"email": "a@x"}]}`, `{"email": "a@x"}`, true, ""},
		{"trusted but unverified email", `{"allow": [{"email": "a@x"}]}`, `{"email": "a@x", "email_verified": false}`, true, "not verified"},
		{"denied email in any case", `{"allow": [{"sub": "1"}], "deny": [{"email": "a@x"}]}`, `{"sub": "1", "email": "A@X"}`, false, "rule 1 of login.deny"},
		{"subject as in tokens", `{"upstream": "corp", "allow": [{"sub": "1"}], "deny": [{"sub": "corp|1"}]}`, `{"sub": "1"}`, false, "login.deny"},
		{"deny needs all claims", `{"allow": [{"sub": "1"}], "deny": [{"sub": "1", "hd": "x"}]}`, `{"sub": "1"}`, false, ""},
		{"ambiguous name in allow", `{"allow": [{"a.b": "1"}]}`, `{"a.b": "1", "a": {"b": "2"}}`, false, "no rule"},
		{"ambiguous name in deny", `{"allow": [{"sub": "1"}], "deny": [{"a.b": "2"}]}`, `{"sub": "1", "a.b": "1", "a": {"b": "2"}}`, false, "login.deny"},
		{"groups elsewhere", `{"allow": [{"sub": "1"}], "deny": [{"groups": "x"}]}`, `{"sub": "1", "_claim_names": {"groups": "src1"}}`, false, "left it out"},
		{"hasgroups", `{"allow": [{"groups": "x"}]}`, `{"hasgroups": true}`, false, "left it out"},
		{"truncated but not needed", `{"allow": [{"sub": "1"}]}`, `{"sub": "1", "hasgroups": true}`, false, ""},
	} {
		var login reader.Login
		must(t, json.Unmarshal([]byte(c.login), &login))
		user, err := claims.Parse([]byte(c.user))
		must(t, err)
		if err := checkRules(&login, loginrules.User{Claims: user, TrustEmail: c.trustEmail}); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

// ErrNoUser would revoke the user's refresh token, which should work again after an upgrade.
func TestUnknownRequirementRefusesPeopleWithoutRevoking(t *testing.T) {
	login := &reader.Login{Allow: []map[string]string{{"sub": "1"}}, Requires: []string{"hours"}}
	if err := checkRules(login, loginrules.User{Claims: claims.Set{"sub": "1"}}); err == nil || errors.Is(err, provider.ErrNoUser) {
		t.Errorf("got %v", err)
	}
}

func TestMergeClaimsKeepsEmailVerifiedWithItsAddress(t *testing.T) {
	for _, c := range []struct {
		idToken, info claims.Set
		want          bool
	}{
		{claims.Set{"email": "a"}, claims.Set{"email": "a", "email_verified": true}, true},
		{claims.Set{"email": "a"}, claims.Set{"email": "b", "email_verified": true}, false},
		{claims.Set{"email_verified": true}, claims.Set{"email": "b"}, false},
	} {
		if merged := mergeClaims(c.idToken, c.info); (loginrules.User{Claims: merged}).EmailVerified() != c.want {
			t.Errorf("got %v", merged)
		}
	}
}
