package cmd

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// listsWorld returns a fake cluster whose objects have ordinary names, and a terminal of 80 columns.
func listsWorld(t *testing.T) *clitest.World {
	const (
		tenant = "contoso-pharmaceuticals"
		person = "maria.gonzalez"
	)
	w := clitest.NewWorld()
	w.Docs = map[string]string{
		"tenant/" + tenant: `{"kind":"tenant","slug":"` + tenant + `","display_name":"Contoso Pharmaceuticals Inc.",
			"state":"active","issuer":"https://id.example.com/realms/` + tenant + `",
			"created_at":"2026-02-10T21:00:00Z"}`,
		"keyset/" + tenant: `{"kind":"keyset","tenant":"` + tenant + `","keys":[
			{"kid":"vTVHq0bTzXq0Zc0tq6zqkRj3bJ0mOa7a8QnV2Jv1x5E","alg":"RS256","state":"retiring","public_jwk":{},
			"created_at":"2026-02-10T21:00:00Z","verify_until":"2026-02-12T00:00:00Z"}]}`,
	}
	w.Listed = []cluster.Token{{
		ID:     "5f3a9c1e0b7d2a64",
		Role:   "mirror",
		Name:   "login-frankfurt",
		State:  "open",
		Mirror: &cluster.MirrorScope{Tenants: []string{"acme", tenant}, SigningKeys: true},
	}}
	w.CertInfos = []cluster.CertInfo{{
		Serial:   "e9e461f919aefdfa4737f754b47c5eb3",
		Role:     "operator",
		Name:     person,
		Tenant:   "globex",
		State:    cluster.CertRevoked,
		NotAfter: store.TimeOf(clitest.Now.Add(89 * 24 * time.Hour)),
	}}
	w.TrustRecords = []mutation.TrustRecord{{Trust: mutation.Trust{
		Name:   "tenants-merge",
		Role:   "operator",
		Issuer: "https://token.actions.githubusercontent.com",
		Claims: []mutation.Claim{{Name: "repository_id", Value: "456789"}, {Name: "ref", Value: "refs/heads/main"}},
	}}}

	maria := clitest.Ana()
	maria.Name = person
	login := clitest.NewIssuer(t).Issue("prod", maria, clitest.Now, 90*24*time.Hour)
	login.Servers = append(login.Servers, "10.0.0.3:7700")
	w.At(t, login)
	w.Terminal, w.Columns, w.Env["NO_COLOR"] = true, 80, "1"
	return w
}

func TestListsHaveOneLinePerRowAt80Columns(t *testing.T) {
	for _, tt := range []struct {
		command string
		needed  []string // columns that the next command needs
		piped   string
	}{
		{
			command: "tenant list",
			needed:  []string{"SLUG", "STATE"},
			piped: `
SLUG                      STATE    NAME                           ` +
				`ISSUER                                                  AGE
contoso-pharmaceuticals   active   Contoso Pharmaceuticals Inc.   ` +
				`https://id.example.com/realms/contoso-pharmaceuticals    3h
`,
		},
		{
			command: "token list",
			needed:  []string{"ID", "ROLE", "NAME", "STATE"},
			piped: `
ID                 ROLE     NAME              TENANT                              STATE   EXPIRES
5f3a9c1e0b7d2a64   mirror   login-frankfurt   acme,contoso-pharmaceuticals+keys   open    never
`,
		},
		{
			command: "cert list",
			needed:  []string{"SERIAL", "NAME", "STATE"},
			piped: `
SERIAL                             ROLE       NAME             TENANT   EXPIRES   STATE
e9e461f919aefdfa4737f754b47c5eb3   operator   maria.gonzalez   globex   in 89d    revoked
`,
		},
		{
			command: "trust list",
			needed:  []string{"NAME", "ROLE", "TENANT"},
			piped: `
NAME            ROLE       TENANT   TTL   ISSUER                                        CLAIMS
tenants-merge   operator   -        -     https://token.actions.githubusercontent.com   ` +
				`repository_id=456789, ref=refs/heads/main
`,
		},
		{
			command: "context list",
			needed:  []string{"NAME", "SERVERS"},
			piped: `
    NAME   SERVERS                                     WHO                       TENANT   CERTIFICATE
*   prod   10.0.0.1:7700,10.0.0.2:7700,10.0.0.3:7700   operator/maria.gonzalez   -        ` +
				`until 2026-05-12T00:00:00Z, 90d left
`,
		},
		{
			command: "key list -A",
			needed:  []string{"TENANT", "KID", "STATE"},
			piped: `
TENANT                    KID                                           ALG     STATE      AGE   EXPIRES
contoso-pharmaceuticals   vTVHq0bTzXq0Zc0tq6zqkRj3bJ0mOa7a8QnV2Jv1x5E   RS256   retiring    3h   in 1d
`,
		},
	} {
		t.Run(tt.command, func(t *testing.T) {
			w, args := listsWorld(t), strings.Fields(tt.command)
			r := w.Run(args...)
			if r.Err != "" {
				t.Errorf("stderr = %q, want nothing", r.Err)
			}
			if lines := strings.Count(r.Out, "\n"); lines != 2 {
				t.Errorf("got %d lines, want a header and one row:\n%s", lines, r.Out)
			}
			if line := tooWide(r.Out, 80); line != "" {
				t.Errorf("got the line %q, want at most 80 columns", line)
			}

			// On a terminal that is too narrow even for these columns, the list folds instead.
			for _, w.Columns = range []int{80, 30} {
				out := w.Run(args...).Out
				for _, title := range tt.needed {
					if !slices.Contains(strings.Fields(out), title) {
						t.Errorf("at %d columns, got\n%swant the column %s", w.Columns, out, title)
					}
				}
			}

			w.Terminal = false
			w.Run(args...).Want(t, 0, strings.TrimPrefix(tt.piped, "\n"), "")
		})
	}
}
