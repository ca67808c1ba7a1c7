package provider_test

import (
	"context"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider"
)

// forbid restarts the provider with a restriction on one scope or audience.
func (x *fixture) forbid(name string) {
	without := func(list []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return item == name })
	}
	x.start(provider.Options{Restrict: func(_ context.Context, _ provider.Session, _ map[string]any, requested provider.Access) (provider.Access, error) {
		return provider.Access{Scopes: without(requested.Scopes), Audience: without(requested.Audience)}, nil
	}})
}

func TestRestrictedAudienceCannotIntrospect(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": {"audience": []string{"wiki", "ledger"}}, "wiki": confidential(nil), "ledger": confidential(nil)})
	before := x.tokens("spa")
	x.forbid("ledger")
	for _, tokens := range []response{before, x.tokens("spa")} {
		x.equal("active for the allowed service", x.isActive("wiki", tokens), true)
		x.equal("active for the restricted service", x.isActive("ledger", tokens), false)
	}
}

func TestRestrictedOfflineAccessCoversPlainOAuth(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"spa": nil})
	x.forbid("profile")
	before := x.ok(x.refresh("spa", x.tokens("spa", "scope", "orders")))
	x.equal("the scope", before.get("scope"), "orders")

	x.forbid("offline_access")
	x.equal("the refresh token", x.tokens("spa", "scope", "orders").get("refresh_token"), "")
	x.want(x.refresh("spa", before), 400, "invalid_grant")
	x.forbid("profile")
	x.ok(x.refresh("spa", before))
}
