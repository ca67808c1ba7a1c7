package documents

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestExplain(t *testing.T) {
	for _, c := range []struct{ fact, args, want string }{
		{"the kinds", "explain", "client   an application"},
		{"a kind", "explain client", "redirect_uris                URIs that"},
		{"a kind in the plural", "explain tenants", "token_policy"},
		{"a server's field below a user's", "explain tenant", "\nkey_policy.rotates "},
		{"a field with its flag", "explain client.redirect_uris", "--redirect-uri\n"},
		{"what a field takes", "explain tenant.state", "active, suspended"},
		{"a field without a flag", "explain tenant.token_policy.access_token_ttl", "--set token_policy.access_token_ttl=VALUE"},
		{"what is below a field", "explain tenant.token_policy", "max_access_token_ttl"},
		{"a name that several kinds have", "explain display_name", "scope.display_name"},
		{"a flag", "explain --redirect-uri", "client.redirect_uris"},
		{"a flag of several kinds", "explain --display-name", "tenant.display_name"},
		{"a flag of one kind", "explain scope --display-name", "Title shown on consent pages."},
		{"a flag without a value", "explain --public", "token_endpoint_auth_method"},
		{"what other products say", "explain callback_url", "client.redirect_uris"},
		{"names", "explain tenant.quotas -o name", "tenant.quotas\ntenant.quotas.max_clients\ntenant.quotas.max_scopes\n"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			w := clitest.NewWorld()
			r := w.Run(clitest.Words(c.args)...)
			assert.Equal(t, 0, r.Code)
			assert.Contains(t, r.Out, c.want)
			assert.Empty(t, r.Err)
			if len(w.Dialed) > 0 {
				t.Error("a server was contacted")
			}
		})
	}
}

func TestExplainSuggestsCorrections(t *testing.T) {
	for mistyped, want := range map[string]string{
		"redirct_uris":          `did you mean "redirect_uris"?`,
		"cleint":                `did you mean "client"?`,
		"client.grant_type":     `did you mean "client.grant_types"?`,
		"nothing_of_that_sort":  "see: cpctl explain",
		"client.nothing_of_it.": "see: cpctl explain",
	} {
		r := clitest.NewWorld().Run("explain", mistyped)
		assert.Equal(t, 2, r.Code, mistyped)
		assert.Contains(t, r.Err, want, mistyped)
		assert.Empty(t, r.Out, mistyped)
	}
}

func TestExplainWrapsAtTheTerminalWidth(t *testing.T) {
	w := clitest.NewWorld()
	w.Terminal, w.Columns = true, 50
	w.Env["NO_COLOR"] = "1"
	for line := range strings.Lines(w.Run("explain", "tenant.issuer").Out) {
		if len(line) > 51 {
			t.Errorf("%d columns: %s", len(line)-1, line)
		}
	}
}

func TestExplanationsAsJSON(t *testing.T) {
	var list fieldList
	r := clitest.NewWorld().Run("explain", "client.token_endpoint_auth_method", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(r.Out), &list), r.Out)
	require.Equal(t, "field_list", list.Kind)
	require.Len(t, list.Items, 1)
	got := list.Items[0]
	assert.Equal(t, "client", got.Of)
	assert.Equal(t, "string", got.Type)
	assert.Equal(t, `"client_secret_basic"`, string(got.Default))
	assert.Len(t, got.Values, 6)
	assert.Equal(t, "--token-endpoint-auth-method --public --confidential", strings.Join(got.Flags, " "))
}

func TestErrorsAboutFieldsNameTheirFlags(t *testing.T) {
	for _, c := range []struct{ fact, args, path, message, want string }{
		{"a field with a flag", "client create web -t acme", "redirect_uris", "must have at least one", "redirect_uris: must have at least one (--redirect-uri)\n"},
		{"an item of it", "client create web -t acme", "scopes[1]", "does not exist", "scopes[1]: does not exist (--scope)\n"},
		{"the flag that takes any value", "client create web -t acme", "token_endpoint_auth_method", "is bad", "is bad (--token-endpoint-auth-method)\n"},
		{"a label", "tenant update acme --label env=x", "labels.env", "is long", "labels.env: is long (--label)\n"},
		{"a field without a flag", "client create web -t acme", "tos_uri", "must use https", "tos_uri: must use https\n"},
		{"a message that names one", "client create web -t acme", "scopes", "see --mode", "scopes: see --mode\n"},
		{"an update", "tenant update acme --issuer http://a.example", "issuer", "must use https", "issuer: must use https (--issuer)\n"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			w := clitest.NewWorld()
			w.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
				return nil, store.Invalid("document", []store.Field{{Path: c.path, Message: c.message}})
			}
			if r := w.Run(clitest.Words(c.args)...); r.Code != 2 || !strings.HasSuffix(r.Err, c.want) {
				t.Errorf("exit %d: %s\nwant %s", r.Code, r.Err, c.want)
			}
		})
	}
}

func TestSchemaIsPrintedForEachWritableKind(t *testing.T) {
	for _, n := range nouns {
		var schema struct{ Title string }
		r := clitest.NewWorld().Run("schema", n.plural)
		assert.Equal(t, 0, r.Code, "%s: %s", n.kind, r.Err)
		assert.NoError(t, json.Unmarshal([]byte(r.Out), &schema), n.kind)
		assert.Equal(t, "cpctl "+n.kind, schema.Title)
	}
	clitest.NewWorld().Run("schema", "cleint").Want(t, 2, "", "cpctl: no schema for kind \"cleint\"\n  did you mean \"client\"?\n")
}
