package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/growth"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestConvertIsLinearInTheLengthOfLists(t *testing.T) {
	growth.WantLinear(t, 1000, func(n int) func() {
		var uris []string
		for i := range n {
			uris = append(uris, fmt.Sprintf(`"https://a.example/%d"`, i))
		}
		origins := strings.Repeat(`"+",`, n/100) + `"+"` // each + expands to all redirect URIs
		export := `{"clientId":"web","publicClient":true,"redirectUris":[` + strings.Join(uris, ",") + `],"webOrigins":[` + origins + `]}`
		return func() {
			r, err := convert("keycloak", export)
			if err != nil {
				t.Fatal(err)
			}
			client := r.byName["client/acme/web"]
			if got := client.list("allowed_cors_origins"); len(got) != 1 || got[0] != "https://a.example" {
				t.Errorf("origins: %q", got)
			}
		}
	})
}

func TestConvertDropsInvalidFieldsInEveryBatchOfClients(t *testing.T) {
	var clients []string
	for i := range 2*validateBatch + 1 {
		clients = append(clients, fmt.Sprintf(`{"clientId":"c%d","publicClient":true,"redirectUris":["https://a.example/cb"],`+
			`"name":%q,"description":%q,"baseUrl":"ftp://a.example"}`, i, strings.Repeat("x", 400), strings.Repeat("x", 3000)))
	}
	r, err := convert("keycloak", clients...)
	if err != nil {
		t.Fatal(err)
	}
	for i := range clients {
		o := r.byName[fmt.Sprint("client/acme/c", i)]
		require.Empty(t, o.Rejected, o.Name)
		for _, unwanted := range []string{"xxx", "ftp:"} {
			if strings.Contains(string(o.Manifest), unwanted) {
				t.Fatalf("the manifest of %s contains %q: %.200s", o.Name, unwanted, o.Manifest)
			}
		}
	}
}

func TestConvertRaisesQuotasThatAreTooLow(t *testing.T) {
	long.Test(t)
	realm := func(name string, clients, scopes int) string {
		list := func(count int, format string) string {
			items := make([]string, count)
			for i := range items {
				items[i] = fmt.Sprintf(format, i)
			}
			return strings.Join(items, ",")
		}
		return fmt.Sprintf(`{"realm":%q,"clients":[%s],"clientScopes":[%s]}`, name,
			list(clients, `{"clientId":"c%d","publicClient":true,"redirectUris":["https://a.example/cb"]}`), list(scopes, `{"name":"s%d"}`))
	}
	for _, c := range []struct{ export, want, unwanted string }{
		{realm("many-clients", 10_001, 1), `"max_clients":20000`, "max_scopes"},
		{realm("many-scopes", 1, 1000), `"max_scopes":2000`, "max_clients"},
		{realm("small", 1, 1), `"slug":"acme"`, "quotas"},
	} {
		r, err := convert("keycloak", c.export)
		require.NoError(t, err)
		for _, o := range r.Objects {
			require.Empty(t, o.Rejected, o.Name)
		}
		require.Contains(t, string(r.byName["tenant/acme"].Manifest), c.want)
		require.NotContains(t, string(r.byName["tenant/acme"].Manifest), c.unwanted)
	}
}
