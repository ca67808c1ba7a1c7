//go:build linux || darwin

package apply_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNumericNameGetsTheAdviceToQuoteIt(t *testing.T) {
	j := newJobs(t)
	for _, tt := range []struct{ kind, fields, wrong string }{
		{"tenant", "slug: 4711", "slug"},
		{"client", "tenant: acme, client_id: 270011223344556677", "client_id"},
		{"client", "tenant: 4711, client_id: web", "tenant"},
		{"scope", "tenant: acme, name: true", "name"},
		{"scope", "tenant: 4711, name: orders", "tenant"},
	} {
		j.write("m.yaml", "{kind: "+tt.kind+", "+tt.fields+"}")
		for _, command := range []string{"diff", "apply", "lint", tt.kind + " create", tt.kind + " update"} {
			r := j.run(command+" -f m.yaml", nil)
			assert.Equal(t, 2, r.Code, "%s of %s", command, tt.fields)
			assert.Contains(t, r.Err, "must be a string; put it in quotes", "%s of %s", command, tt.fields)
			assert.Contains(t, r.Err, tt.wrong, "%s of %s", command, tt.fields)
		}
	}

	j.write("m.yaml", `[{kind: tenant, slug: "4711"}, {kind: scope, tenant: "4711", name: "1"}, {kind: scope, tenant: null, name: "2"}]`)
	j.must("apply -f m.yaml -t 4711")
}

func TestNumericNameCanBeReplacedByFlags(t *testing.T) {
	j := newJobs(t)
	j.must("tenant create 42")
	j.write("scope.yaml", "{kind: scope, tenant: 42, name: orders}")

	r := j.run("scope create -f scope.yaml -t 42", nil)
	assert.Equal(t, 2, r.Code)
	assert.Contains(t, r.Err, "must be a string; put it in quotes")

	j.must("scope create -f scope.yaml -t 42 --set tenant=42")
	j.must("scope create -f scope.yaml -t 42 --set tenant=42 --if-not-exists")
	j.must("scope update -f scope.yaml -t 42 --set tenant=42 --set description=Orders")
}

func TestUnknownFieldHintNamesTheRightField(t *testing.T) {
	j := newJobs(t)
	j.write("all.yaml", webClient+"---\n"+ordersScope)
	j.must("apply -f all.yaml")
	manifests := map[string]string{"tenant": "{kind: tenant, slug: acme}\n", "client": webClient, "scope": ordersScope}
	names := map[string]string{"tenant": "acme", "client": "acme/web", "scope": "acme/orders"}

	for _, tt := range []struct{ kind, guess, want string }{
		{"client", "name", `"client_name"?`},
		{"client", "display-name", `"client_name"?`},
		{"client", "public", `"token_endpoint_auth_method"?`},
		{"client", "confidential", `"token_endpoint_auth_method"?`},
		{"client", "token-endpoint-auth-method", `"token_endpoint_auth_method"?`},
		{"client", "redirect-uri", `"redirect_uris"?`},
		{"client", "grant-type", `"grant_types"?`},
		{"client", "id", `"client_id"?`},
		{"client", "secret", `"client_secret"?`},
		{"client", "clientSecret", `"client_secret"?`},
		{"client", "secret-file", `"client_secret"?`},
		{"client", "secret-out", `"client_secret"?`},
		{"client", "url", `"client_uri"?`},
		{"client", "label", `"labels"?`},
		{"client", "cost_center", "put custom fields under settings"},
		{"client", "team", "put custom fields under settings"},
		{"client", "owner", "put custom fields under settings"},
		{"tenant", "alg", `"key_policy.alg"?`},
		{"tenant", "enabled", `"state"?`},
		{"tenant", "id", `"slug"?`},
		{"tenant", "name", `"display_name"?`},
		{"tenant", "resource", `"resources"?`},
		{"tenant", "access_token_ttl", `"token_policy.access_token_ttl"?`},
		{"tenant", "cost_center", "put custom fields under settings"},
		{"scope", "id", `"name"?`},
		{"scope", "claim", `"claims"?`},
		{"scope", "depends-on", `"depends_on"?`},
	} {
		j.write("m.yaml", strings.Replace(manifests[tt.kind], "}\n", ", "+tt.guess+": x}", 1))
		for _, command := range []string{"diff -f m.yaml", tt.kind + " update -f m.yaml", tt.kind + " update " + names[tt.kind] + " --set " + tt.guess + "=x"} {
			r := j.run(command, nil)
			assert.Equal(t, 2, r.Code, "%s with %s", command, tt.guess)
			assert.Contains(t, r.Err, tt.want, "%s with %s", command, tt.guess)
		}
		assert.Contains(t, j.run("lint -f m.yaml", nil).Out, tt.want, "lint with %s", tt.guess)
	}

	j.write("m.yaml", "{kind: tenant, slug: acme, deny: []}")
	assert.Contains(t, j.run("diff -f m.yaml", nil).Err, "indent it under login")
}
