//go:build integration

package manifests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/state/drift"
	"github.com/cpctl/cpctl/test/live"
)

// expect runs a script, checks its exit code and that it prints each of the texts, and returns its output.
// A text that starts with "!" must not be printed.
func (w *checkout) expect(t *testing.T, code int, script string, texts ...string) string {
	t.Helper()
	out, err := w.try(t, script)
	got := 0
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		t.Fatal(err)
	}
	if got != code {
		t.Fatalf("%s\nexits with %d, want %d:\n%s", script, got, code, out)
	}
	for _, text := range texts {
		if unwanted, negated := strings.CutPrefix(text, "!"); strings.Contains(out, unwanted) == negated {
			t.Errorf("%s\nwant %q in:\n%s", script, text, out)
		}
	}
	return out
}

func (w *checkout) save(t *testing.T, name, text string) {
	t.Helper()
	path := filepath.Join(w.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// portal sends a request to the HTTP API of a node, and returns the notes of the response.
func portal(t *testing.T, n *live.Node, method, path, body string) string {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(n.Server(), "unix:"))
	}}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://node/v1/tenants/acme/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err, "%s %s", method, path)
	require.Less(t, resp.StatusCode, 300, "status of %s %s\n%s", method, path, text)
	return strings.Join(resp.Header.Values("Cpctl-Note"), "\n")
}

// Manifests from Git, a portal that uses the HTTP API, and a person at the CLI share one
// tenant without overwriting each other.
func TestGitAPIAndCLIWritersShareATenant(t *testing.T) {
	t.Parallel()
	staging, production := singleNode(t), singleNode(t)
	node := production.Nodes[0]
	w := newCheckout(t, production)
	w.env = append(w.env, "CPCTL_SERVER=", "CPCTL_CONFIG="+filepath.Join(w.dir, "contexts"))
	login := func(c *live.Cluster, context, flags string) {
		token := filepath.Join(w.dir, context+".token")
		c.Must(c.Nodes[0].Server(), append([]string{"token", "create", "--out", token}, strings.Fields(flags)...)...)
		w.run(t, "cpctl login "+c.Address(c.Nodes[0])+" --token-file "+token+" --name "+context)
	}
	login(staging, "test", "--role operator --name ci")
	login(production, "production", "--role operator --name ci")

	const (
		toTest       = "cpctl --context test apply -f git --values test.yaml --prune --yes"
		toProduction = "cpctl --context production apply -f git --values production.yaml --prune --yes"
		diff         = "cpctl --context nightly diff -f git --values production.yaml --prune --ignore-label managed-by=portal"
		ana          = "cpctl --context ana "
		web          = "kind: client\ntenant: acme\nclient_id: web\ntoken_endpoint_auth_method: none\nredirect_uris: [\"https://${HOST}/cb\"]\n"
	)
	nightly := func(want ...string) *drift.Report {
		t.Helper()
		code := 0
		if len(want) > 0 {
			code = 20
		}
		var result struct {
			Objects []json.RawMessage
			Drift   *drift.Report
		}
		out := w.expect(t, code, diff+" --exit-code --strict -o json 2>/dev/null")
		require.NoError(t, json.Unmarshal([]byte(out), &result), out)
		require.Empty(t, result.Objects, out)
		var got []string
		for _, o := range result.Drift.Objects {
			line := o.Name
			for _, f := range o.Fields {
				line += fmt.Sprintf(" %s=%s", f.Path, strings.Join(strings.Fields(string(f.Value)), ""))
			}
			if o.UpdatedAt == 0 {
				t.Errorf("%s has no time", o.Name)
			}
			got = append(got, line+" by "+o.UpdatedBy)
		}
		if !slices.Equal(got, want) || result.Drift.Total != len(want) {
			t.Fatalf("the drift is %q, want %q", got, want)
		}
		return result.Drift
	}

	// Monday: Git creates the tenant in both environments. A command without --context changes
	// nothing.
	w.save(t, "test.yaml", "$cluster: test\nHOST: app.test.example\n")
	w.save(t, "production.yaml", "$cluster: production\nHOST: app.example\n")
	w.save(t, "git/tenant.yaml", "kind: tenant\nslug: acme\nissuer: https://id.${HOST}\nquotas: {max_registered_clients: 5}\nsettings: {smtp: {password: {secret_file: ../smtp}}}\n")
	w.save(t, "smtp", "the password of the mail server\n")
	w.save(t, "git/web.yaml", web)
	w.save(t, "git/old.yaml", "kind: scope\ntenant: acme\nname: old\n")
	w.save(t, "git/batch.yaml", "kind: client\ntenant: acme\nclient_id: batch\ngrant_types: [client_credentials]\nclient_secret: {env: BATCH}\n")
	w.env = append(w.env, "BATCH=a-secret-that-nobody-can-guess")
	w.expect(t, 0, toTest, "4 added")
	w.expect(t, 8, "cpctl --context production apply -f git --values test.yaml", `test.yaml:1: the values are for the cluster "test"`)
	w.expect(t, 8, "cpctl --server "+node.Server()+" diff -f git --values test.yaml")
	w.expect(t, 8, "cpctl --context test --server "+node.Server()+","+staging.Address(staging.Nodes[0])+" apply -f git --values test.yaml --stop-on-warning=false", "the values are for")
	w.expect(t, 8, "cpctl --context test diff -f git --values test.yaml --out plan.json && cpctl --context production apply --plan plan.json", "the values are for")
	w.expect(t, 0, "cpctl --server "+node.Server()+" diff -f git --values production.yaml", "4 to add")
	w.expect(t, 0, toProduction, "4 added")
	login(production, "nightly", "--role reader --name nightly -t acme")
	login(production, "ana", "--role operator --name ana")
	nightly()

	// Tuesday: the portal creates clients, another repository adds one, and an application registers.
	for _, id := range []string{"shop", "blog", "wiki"} {
		portal(t, node, "POST", "clients", `{"client_id": "`+id+`", "grant_types": ["client_credentials"], "labels": {"managed-by": "portal"}}`)
	}
	w.save(t, "other.yaml", "kind: scope\ntenant: acme\nname: billing\n")
	w.expect(t, 0, ana+"apply -f other.yaml --owner billing --prune")
	w.save(t, "app.yaml", "client_id: app\nregistered: true\ntoken_endpoint_auth_method: none\nredirect_uris: [https://app.example/cb]\n")
	w.expect(t, 0, ana+"client create -t acme -f app.yaml")
	w.expect(t, 0, toProduction, "unchanged")
	if r := nightly(); r.Ignored != 3 || r.Registered != 1 {
		t.Errorf("%d ignored, %d self-registered", r.Ignored, r.Registered)
	}

	// Wednesday: Ana makes changes by hand. She is warned about the one that Git would overwrite.
	before := w.expect(t, 0, diff+" -o json | grep fingerprint")
	w.expect(t, 0, ana+"client create extra -t acme --grant-type client_credentials --secret-out extra.secret")
	w.expect(t, 0, ana+"client update web -t acme --set first_party=true", "!manifest")
	w.expect(t, 0, ana+"scope update email -t acme --set description=Mail")
	w.expect(t, 0, ana+"scope update old -t acme --set description=Old")
	w.expect(t, 0, ana+"tenant update acme --set token_policy.access_token_ttl=5m")
	w.expect(t, 0, ana+"client update web -t acme --redirect-uri https://wrong.example/cb", "sets redirect_uris of client/acme/web; unless the manifest matches")
	undoLast := func() string {
		return fmt.Sprint(ana, "undo --yes ", live.Decode[struct{ Revision uint64 }](t, production.Must(node.Server(), "client", "get", "web", "-t", "acme", "-o", "json")).Revision)
	}
	w.expect(t, 0, undoLast(), "1 changed", "!manifest")
	w.expect(t, 0, undoLast(), "the next apply will overwrite")
	w.expect(t, 0, undoLast(), "!manifest")
	manual := []string{
		"client/acme/extra by operator/ana",
		"client/acme/web first_party=true by operator/ana",
		`scope/acme/email description="Mail" by operator/ana`,
		`scope/acme/old description="Old" by operator/ana`,
		`tenant/acme token_policy.access_token_ttl="5m" by operator/ana`,
	}
	nightly(manual...)
	w.expect(t, 0, diff+" --exit-code", "drift in 5 objects", "? client/acme/extra", "first_party: true", "last changed by operator/ana", "!already matches")
	w.expect(t, 0, diff+" -o markdown", "? client/acme/extra")
	w.expect(t, 0, diff+" -o name", "!acme/")
	if after := w.expect(t, 0, diff+" -o json | grep fingerprint"); after != before {
		t.Errorf("drift changes the fingerprint from %s to %s", before, after)
	}
	production.Must(node.Server(), "snapshot", "save", filepath.Join(w.dir, "state.tgz"))
	w.expect(t, 20, "cpctl diff --from state.tgz -f git --values production.yaml --exit-code --strict", "drift in 8 objects")

	// Thursday: the portal disables and deletes clients, and Git prunes a scope that Ana changed last.
	portal(t, node, "PATCH", "clients/blog", `{"enabled": false}`)
	portal(t, node, "DELETE", "clients/wiki", "")
	if note := portal(t, node, "PATCH", "clients/batch?dry_run=true", `{"grant_types": ["client_credentials", "refresh_token", "authorization_code"], "response_types": ["code"], "redirect_uris": ["https://a.example/"]}`); !strings.Contains(note, "sets grant_types") {
		t.Errorf("the portal gets the note %q", note)
	}
	w.run(t, "rm git/old.yaml")
	w.expect(t, 0, toTest, "- scope/acme/old\n")
	w.expect(t, 0, toProduction, "- scope/acme/old  (last changed by operator/ana)", "0 changed, 1 deleted")
	manual = slices.Delete(manual, 3, 4)
	nightly(manual...)

	// Friday: two of Ana's changes are added to Git, and no longer count as drift.
	w.save(t, "git/web.yaml", web+"first_party: true\n")
	w.save(t, "git/extra.yaml", "kind: client\ntenant: acme\nclient_id: extra\ngrant_types: [client_credentials]\nclient_secret: {file: ../extra.secret}\n")
	w.expect(t, 0, toTest)
	w.expect(t, 0, toProduction, "2 adopted")
	nightly(manual[2:]...)

	// Nobody's work is lost, and each environment has its own values.
	clients := "client/acme/app\nclient/acme/batch\nclient/acme/blog\nclient/acme/extra\nclient/acme/shop\nclient/acme/web\n"
	if got := w.run(t, ana+"client list -t acme -o name"); got != clients {
		t.Errorf("the clients are\n%s", got)
	}
	w.expect(t, 0, ana+"client get blog -t acme -o json", `"enabled": false`)
	w.expect(t, 0, ana+"scope get billing -t acme")
	w.expect(t, 0, ana+"client get web -t acme -o json", `"first_party": true`, "https://app.example/cb")
	w.expect(t, 0, "cpctl --context test client get web -t acme -o json", "https://app.test.example/cb")

	// A self-registered client counts as drift once somebody lets it skip the consent page.
	w.expect(t, 0, ana+"client update app -t acme --set first_party=true")
	if r := nightly(append([]string{"client/acme/app by operator/ana"}, manual[2:]...)...); r.Registered != 0 {
		t.Errorf("%d self-registered", r.Registered)
	}
}

func TestDirectoryErrorsAreReportedInOneRun(t *testing.T) {
	t.Parallel()
	w := newCheckout(t, singleNode(t))
	const client = "kind: client\ntenant: t00\nclient_id: "
	w.save(t, "tenants/a.yaml", client+"a\ngrant_types: [client_credentials]\nclient_secret: {env: NOT_SET}\n")
	w.save(t, "tenants/b.yaml", client+"b\npublicClient: true\nredirect_uris: [https://app.example/cb]\n")
	w.save(t, "tenants/c.yaml", client+"c\ntoken_endpoint_auth_method: none\nredirect_uris: [\"${SCHEME}://app.example/cb\"]\n")
	w.save(t, "tenants/d.yaml", "kind: tenant\nslug: d\nsettings: {smtp: {password: {secret_file: no.password}}}\n")
	w.save(t, "tenants/e.yaml", client+"e\ngrant_types: [client_credentials]\n")
	w.save(t, "values.yaml", "# stage\nSCHEME: http\n")
	all := []string{"NOT_SET", "publicClient", "no.password", `["${SCHEME}://app.example/cb"]`, "${SCHEME} is defined at values.yaml:2:1"}
	for _, command := range []string{"diff", "apply"} {
		w.expect(t, 2, "cpctl "+command+" -f tenants --values values.yaml", append(all, "5 errors in 5 files", "client/t00/e")...)
	}

	w.save(t, "tenants/e.yaml", "kind: [\n")
	w.save(t, "tenants/f.yaml", "client_id: f\n")
	w.save(t, "tenants/g.yaml", "kind: \x00\xff\xff\n")
	for _, command := range []string{"diff", "apply"} {
		w.expect(t, 2, "cpctl "+command+" -f tenants --values values.yaml", append(all, "7 errors", "e.yaml:", "f.yaml:", "g.yaml")...)
	}
	w.expect(t, 2, "cpctl lint -f tenants --values values.yaml", "publicClient", "!NOT_SET")

	// Without --values, a placeholder would be literal text, which the cluster may accept.
	w.run(t, "rm tenants/?.yaml")
	w.save(t, "tenants/a.yaml", client+"a\ntoken_endpoint_auth_method: none\nredirect_uris: [https://app.example/cb]\naudience: [\"${API}\"]\n")
	for _, command := range []string{"diff", "apply"} {
		w.expect(t, 8, "cpctl "+command+" -f tenants", "tenants/a.yaml:6:12: audience[0]: ${API} would be stored as text")
		w.expect(t, 0, "cpctl "+command+" -f tenants --stop-on-warning=false", "warning: tenants/a.yaml:6:12: audience[0]: ${API} is taken literally; to fill it in, pass --values")
	}
	w.expect(t, 0, "cpctl lint -f tenants --exit-code", "placeholder (warning)", "${API} in audience[0]")
	w.expect(t, 20, "cpctl lint -f tenants/a.yaml --exit-code --strict")
	w.save(t, "tenants/a.yaml", client+"a\nenabled: ${ON}\n")
	w.expect(t, 2, "cpctl lint -f tenants", "to fill in ${ON}, pass --values")
}
