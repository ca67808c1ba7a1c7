package provider_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	exchangeGrant   = "urn:ietf:params:oauth:grant-type:token-exchange"
	accessTokenType = "urn:ietf:params:oauth:token-type:access_token"
	jwtTokenType    = "urn:ietf:params:oauth:token-type:jwt"

	shopAPI, stockAPI, mailAPI = "https://shop.example/mcp", "https://stock.example", "https://mail.example"
)

// newExchangeFixture has clients with tokens for shopAPI, which belongs to server. That client calls stockAPI.
// The client relay is in the audience of its own tokens, so it can exchange them again.
func newExchangeFixture(t *testing.T) *fixture {
	caller := func(audience ...string) object {
		return confidential(object{"grant_types": []string{"client_credentials", exchangeGrant}, "redirect_uris": nil, "scopes": []string{"orders", "profile"}, "audience": audience})
	}
	server, public := caller(stockAPI), object{"grant_types": []string{"authorization_code"}}
	server["access_token_format"] = "opaque"
	x := newFixture(t, object{
		"oauth_policy": object{"grant_types_allowed": []string{"authorization_code", "refresh_token", "client_credentials", exchangeGrant}},
		"resources":    []object{{"uri": shopAPI, "introspection_client": "server"}},
	}, map[string]object{
		"spa": {"audience": []string{shopAPI}}, "public": public, "server": server, "relay": caller("relay", stockAPI, mailAPI),
		"batch":  confidential(object{"audience": []string{shopAPI, "relay"}}),
		"opaque": confidential(object{"audience": []string{shopAPI}, "access_token_format": "opaque"}),
	})
	x.start(exchangeOptions(x))
	return x
}

func exchangeOptions(x *fixture) provider.Options {
	return provider.Options{TokenExchange: true, StatelessMachineTokens: true, AllScopesByDefault: true, Observe: x.observe}
}

func (x *fixture) exchange(id string, subject response, pairs ...string) response {
	return x.post("/oauth/token", id, append([]string{
		"grant_type", exchangeGrant, "subject_token", subject.get("access_token"), "subject_token_type", accessTokenType,
	}, pairs...)...)
}

func TestExchangeIssuesANarrowerTokenAndStoresNothing(t *testing.T) {
	x := newExchangeFixture(t)
	options := exchangeOptions(x)
	options.SessionClaims = func(_ context.Context, s provider.Session) (map[string]any, time.Time, error) {
		if s.Issuing && s.Client.ClientID != "spa" {
			t.Error("an exchange would start a recheck")
		}
		return nil, time.Time{}, nil
	}
	writes := &writeCounter{Memory: x.store.Memory}
	options.Store = writes
	x.cpctl("client", "update", "spa", "-t", x.slug, "--set", "access_token_ttl=2m", "--wait")
	x.start(options)
	original := x.tokens("spa", "scope", "openid profile orders offline_access")
	before := claims(t, original.get("access_token"))

	x.events, writes.puts = nil, 0
	exchanged := x.ok(x.exchange("server", original))
	after := claims(t, exchanged.get("access_token"))
	x.equal("the number of writes", writes.puts, 0)
	x.equal("the response", []any{exchanged.get("issued_token_type"), exchanged.get("scope"), exchanged.get("refresh_token") + exchanged.get("id_token")}, []any{accessTokenType, "profile orders", ""})
	x.equal("the claims", []any{after["sub"], after["client_id"], after["aud"], after["act"], after["exp"]}, []any{"anna", "server", []string{stockAPI}, object{"sub": "server"}, before["exp"]})
	x.wantEvent(provider.Event{
		Endpoint: "token", GrantType: exchangeGrant, Client: "server", Subject: "anna", Scopes: "profile orders", Audience: stockAPI,
		SubjectTokenID: before["jti"].(string), TokenID: after["jti"].(string),
	})
	x.equal("act", x.post("/oauth/introspect", "server", "token", exchanged.get("access_token")).fields["act"], object{"sub": "server"})
	x.equal("the narrowed scope", x.ok(x.exchange("server", original, "scope", "orders openid email")).get("scope"), "orders")
}

// writeCounter counts the calls of Put.
type writeCounter struct {
	*provider.Memory
	puts int
}

func (s *writeCounter) Put(ctx context.Context, key string, value []byte, until time.Time) error {
	s.puts++
	return s.Memory.Put(ctx, key, value, until)
}

func TestExchangeRefusals(t *testing.T) {
	x := newExchangeFixture(t)
	person, service := x.tokens("spa", "scope", "openid orders offline_access"), x.ok(x.machineToken("batch"))
	expired := x.tokens("spa", "scope", "orders")
	x.age("access", claims(t, expired.get("access_token"))["jti"].(string), 24*time.Hour)
	foreign := newFixture(t, nil, map[string]object{"spa": nil}).tokens("spa")

	for _, c := range []struct {
		client  string
		subject response
		pairs   []string
		want    string
	}{
		{"server", person, []string{"subject_token", person.get("id_token")}, "invalid_request"},
		{"server", person, []string{"subject_token", person.get("refresh_token")}, "invalid_request"},
		{"server", person, []string{"subject_token", ""}, "invalid_request"},
		{"server", person, []string{"subject_token_type", "urn:ietf:params:oauth:token-type:id_token"}, "invalid_request"},
		{"server", person, []string{"requested_token_type", "urn:ietf:params:oauth:token-type:refresh_token"}, "invalid_request"},
		{"server", person, []string{"actor_token", service.get("access_token"), "actor_token_type", accessTokenType}, "invalid_request"},
		{"server", person, []string{"subject_token_type", jwtTokenType, "subject_token", person.get("id_token")}, "invalid_request"},
		{"server", person, []string{"subject_token_type", jwtTokenType}, ""},
		{"server", expired, nil, "invalid_request"},
		{"server", foreign, nil, "invalid_request"},
		{"server", person, []string{"resource", mailAPI}, "invalid_target"},
		{"server", person, []string{"audience", shopAPI}, "invalid_target"}, // the tenant's resources are not the caller's
		{"server", person, []string{"scope", "profile"}, "invalid_scope"},
		{"server", x.tokens("spa", "scope", "openid"), nil, "invalid_scope"},
		{"relay", service, nil, "invalid_target"},
		{"relay", person, []string{"resource", mailAPI}, "unauthorized_client"},
		{"batch", service, nil, "unauthorized_client"},
		{"public", person, nil, "unauthorized_client"},
		{"server", person, []string{"requested_token_type", accessTokenType, "resource", stockAPI + "/"}, ""},
		{"relay", service, []string{"resource", mailAPI, "audience", "relay|" + stockAPI}, ""},
	} {
		if got := x.exchange(c.client, c.subject, c.pairs...); got.get("error") != c.want || (c.want == "") != (got.Code == http.StatusOK) {
			t.Errorf("%s with %.60q: got %d %s, want %q", c.client, c.pairs, got.Code, got.Body, c.want)
		}
	}

	// A failure of the store must not look like an expired token.
	for x.store.countdown = 1; ; {
		failing := x.store.countdown
		got := x.exchange("server", person)
		if x.store.countdown > 0 {
			x.ok(got)
			break
		}
		x.want(got, http.StatusServiceUnavailable, "temporarily_unavailable")
		x.store.countdown = failing + 1
	}
}

func TestExchangeInTheLastSecond(t *testing.T) {
	x := newExchangeFixture(t)
	original := x.tokens("spa", "scope", "orders")
	expiry := time.Unix(int64(claims(t, original.get("access_token"))["exp"].(float64)), 0)
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(expiry) - time.Millisecond)
		options := exchangeOptions(x)
		options.DisableUseReports = true
		x.start(options)
		x.equal("expires_in", x.exchange("server", original).fields["expires_in"], 1)
		time.Sleep(time.Millisecond) // the stored grant lasts a fraction of a second longer
		x.equal("the error", x.exchange("server", original).get("error"), "invalid_request")
	})
}

func TestExchangeChainHasAtMostThreeExchanges(t *testing.T) {
	x := newExchangeFixture(t)
	token := x.ok(x.machineToken("batch"))
	for range 3 {
		token = x.ok(x.exchange("relay", token, "audience", "relay"))
	}
	x.equal("act", claims(t, token.get("access_token"))["act"], object{"sub": "relay", "act": object{"sub": "relay", "act": object{"sub": "relay"}}})
	x.equal("active", x.isActive("relay", token), true)
	x.want(x.exchange("relay", token, "audience", "relay"), http.StatusBadRequest, "unauthorized_client")
}

// A stored grant without resources follows its client's audience, but a server has only received what was signed.
func TestExchangeNeedsTheCallerInTheSignedAudience(t *testing.T) {
	x := newExchangeFixture(t)
	before := x.tokens("spa", "scope", "orders")
	x.cpctl("client", "update", "spa", "-t", x.slug, "--add", "audience=relay", "--wait")
	after := x.tokens("spa", "scope", "orders")
	x.want(x.exchange("relay", before, "resource", mailAPI), http.StatusBadRequest, "unauthorized_client")
	exchanged := x.ok(x.exchange("relay", after, "resource", mailAPI))

	// Any item of the audience may be relay's URL.
	x.cpctl("client", "update", "spa", "-t", x.slug, "--remove", "audience="+shopAPI, "--wait")
	x.equal("active", x.isActive("relay", exchanged), false)
	x.want(x.exchange("relay", after, "resource", mailAPI), http.StatusBadRequest, "invalid_request")
}

func TestExchangeChainEndsWithTheRevocationOfAnyEarlierToken(t *testing.T) {
	x := newExchangeFixture(t)
	for _, c := range []struct {
		client, revoked string
		issue           func(string, ...string) response
	}{
		{"spa", "access_token", x.tokens}, {"spa", "refresh_token", x.tokens}, {"opaque", "access_token", x.tokens},
		{"batch", "access_token", x.machineToken}, {"opaque", "access_token", x.machineToken},
	} {
		original := c.issue(c.client, "scope", "orders offline_access")
		exchanged, bystander := x.ok(x.exchange("server", original)), x.ok(x.exchange("server", c.issue(c.client, "scope", "orders")))
		x.equal("active at first", x.isActive("server", exchanged), true)
		x.ok(x.post("/revoke", c.client, "token", original.get(c.revoked)))
		x.equal("active", []bool{x.isActive("server", exchanged), x.isActive("server", bystander)}, []bool{false, true})
		x.want(x.exchange("server", original), http.StatusBadRequest, "invalid_request")
	}

	first := x.ok(x.machineToken("batch"))
	second := x.ok(x.exchange("relay", first, "audience", "relay"))
	third := x.ok(x.exchange("relay", second, "audience", "relay"))
	x.ok(x.post("/revoke", "relay", "token", second.get("access_token")))
	x.equal("active", []bool{x.isActive("relay", first), x.isActive("relay", second), x.isActive("relay", third)}, []bool{true, false, false})
}

func TestExchangeIsOptional(t *testing.T) {
	x := newExchangeFixture(t)
	isListed := func() bool {
		return slices.Contains(x.send("/.well-known/openid-configuration", nil).fields["grant_types_supported"].([]any), any(exchangeGrant))
	}
	original := x.tokens("spa", "scope", "orders")
	exchanged := x.ok(x.exchange("server", original))
	x.equal("listed", isListed(), true)

	options := exchangeOptions(x)
	options.Store = provider.NewMemory()
	x.start(options)
	x.equal("active with another store", x.isActive("server", exchanged), false)

	x.start(provider.Options{})
	x.equal("listed, and active", []bool{isListed(), x.isActive("server", exchanged)}, []bool{false, false})
	x.want(x.exchange("server", original), http.StatusBadRequest, "unsupported_grant_type")
}

// A person's claims can change between two steps, as in a recheck. A rule about a former claim still ends the
// original at its gate, so it must end the later tokens too.
func TestExchangedTokenEndsWithARuleAboutTheClaimsOfAnyStep(t *testing.T) {
	x := newExchangeFixture(t)
	x.cpctl("tenant", "update", x.slug, "--set", "gated=true", "--set", `login={"upstream": "corp", "allow": [{"groups": "eng"}]}`)
	x.cpctl("client", "update", "server", "-t", x.slug, "--add", "audience=relay", "--wait")
	var groups []any
	options := exchangeOptions(x)
	options.Handles = []string{"login"}
	options.Claims = func(context.Context, string, string) (map[string]any, error) {
		return object{"sub": "anna", "groups": append(groups, "eng")}, nil
	}
	x.start(options)
	chain := func(first, second, third []any) string {
		groups = first
		token := x.tokens("spa", "scope", "orders")
		groups = second
		token = x.ok(x.exchange("server", token, "audience", "relay"))
		groups = third
		return x.ok(x.exchange("relay", token, "resource", mailAPI)).get("access_token")
	}
	sre, many := []any{"sre"}, []any{"sre"}
	for i := range 400 {
		many = append(many, fmt.Sprint(i))
	}
	affected := []string{chain(sre, nil, nil), chain(nil, sre, nil), chain(nil, nil, sre), chain(sre, sre, nil), chain(many, nil, nil), chain(nil, many, nil)}
	bystander := chain(nil, nil, nil)
	if steps := fmt.Sprint(claims(t, bystander)["cpctl_chain"]); strings.Contains(steps, "facts") {
		t.Errorf("the steps repeat unchanged facts: %s", steps)
	}

	g, err := gate.New(reader.NewCache(x.files), gate.Options{Tenant: x.slug, Resource: mailAPI})
	if err != nil {
		t.Fatal(err)
	}
	for _, denied := range []bool{false, true} {
		if denied {
			x.cpctl("tenant", "update", x.slug, "--add", `login.deny={"groups": "sre"}`, "--wait")
		}
		for i, token := range append(affected, bystander) {
			_, err := g.Check(token)
			switch {
			case !denied:
				assert.NoError(t, err, "chain %d, without the rule", i)
			case token == bystander:
				assert.NotErrorIs(t, err, gate.ErrInvalid, "the bystander, with the rule")
			default:
				assert.ErrorIs(t, err, gate.ErrInvalid, "chain %d, with the rule", i)
			}
		}
	}
}
