//go:build integration

package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// registered is a self-registered client of the tenant acme.
type registered struct {
	visitor
	cluster   *live.Cluster
	id, token string
}

func register(t *testing.T, metadata string) registered {
	t.Helper()
	c, n := start(t, publicFlags...)
	v := openTenant(t, c, n)
	a := v.send(request{method: "POST", path: "/register", body: metadata})
	require.Equal(t, 201, a.status, a.text)
	token, _ := a.body["registration_access_token"].(string)
	return registered{v, c, a.body["client_id"].(string), token}
}

// cpctl runs a command that must succeed and returns its output.
func (r registered) cpctl(args ...string) string {
	r.t.Helper()
	return string(r.cluster.Must(r.node.Server(), args...).Stdout)
}

func (r registered) get() store.Client {
	r.t.Helper()
	return live.Decode[store.Client](r.t, r.cluster.Must(r.node.Server(), "client", "get", r.id, "-t", "acme", "-o", "json"))
}

// withToken sends a request with the registration access token.
func (r registered) withToken(method string) publicResponse {
	r.t.Helper()
	body := fmt.Sprintf(`{"client_id": %q, "client_name": "Renamed", "redirect_uris": ["https://app.example/cb"]}`, r.id)
	return r.send(request{method: method, path: "/register/" + r.id, token: r.token, body: body})
}

func (r registered) wantRejected(when string) {
	r.t.Helper()
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		if a := r.withToken(method); a.status != 401 {
			r.t.Errorf("%s %s: %d, want 401\n%s", method, when, a.status, a.text)
		}
	}
}

func TestOperatorChangesRestrictTheRegistrationToken(t *testing.T) {
	t.Parallel()
	r := register(t, `{"redirect_uris": ["https://app.example/cb"], "require_auth_time": true}`)
	undo := func() { r.cpctl("undo", fmt.Sprint(r.get().Revision), "--yes") }

	r.cpctl("client", "disable", r.id, "-t", "acme")
	r.wantRejected("while the client is disabled")
	undo()
	r.cpctl("tenant", "update", "acme", "--state", "suspended")
	r.wantRejected("while the tenant is suspended")
	r.cpctl("tenant", "update", "acme", "--state", "active")

	// Once an operator has changed a field, by an update or an undo, the client can no longer
	// change it.
	r.cpctl("client", "update", r.id, "-t", "acme", "--remove", "scopes=email")
	if err := r.withToken("PUT").has(`{"client_name": "Renamed", "scope": "openid", "require_auth_time": null}`); err != nil {
		t.Error(err)
	}
	undo()
	if err := r.withToken("PUT").has(`{"scope": "openid", "require_auth_time": true}`); err != nil {
		t.Error(err)
	}

	manifest := fmt.Sprintf("kind: client\ntenant: acme\nclient_id: %s\ndescription: Adopted\n", r.id)
	r.cpctl("apply", "-f", writeConfig(t, t.TempDir(), manifest), "--yes")
	r.wantRejected("after the client was adopted")
	undo()
	r.wantRejected("after the adoption was undone")
	if stored := read(t, filepath.Join(r.node.Data(), store.ClientPath("acme", r.id))); strings.Contains(stored, "registration_token_hash") {
		t.Errorf("the adopted client still has the hash:\n%s", stored)
	}
}

func TestSelfRegisteredClientKeepsRegisteredFlag(t *testing.T) {
	t.Parallel()
	r := register(t, `{"client_name": "${HOST}", "redirect_uris": ["https://app.example/cb"], "token_endpoint_auth_method": "none"}`)
	wantMark := func(after string) {
		t.Helper()
		if client := r.get(); !client.Registered || client.ClientName != "${HOST}" {
			t.Errorf("after %s: registered is %t and the name is %q", after, client.Registered, client.ClientName)
		}
	}

	dir := t.TempDir()
	for _, args := range [][]string{{"export"}, {"export", "--secret-hashes"}, {"export", "--out", dir}} {
		if out := r.cpctl(args...); strings.Contains(out, r.id) {
			t.Errorf("%s has the client:\n%s", args, out)
		}
	}

	const keepText = "--stop-on-warning=false" // the client's name looks like a placeholder
	copied := writeConfig(t, t.TempDir(), r.cpctl("client", "get", r.id, "-t", "acme", "-o", "yaml"))
	values := writeConfig(t, t.TempDir(), "HOST: internal.example\n")
	for _, args := range [][]string{{"client", "create", "-f", copied, keepText}, {"apply", "-f", copied, "--values", values, "--yes"}} {
		r.cpctl("client", "delete", r.id, "-t", "acme", "--yes")
		r.cpctl(args...)
		wantMark(strings.Join(args[:2], " "))
	}
	r.cpctl("client", "update", r.id, "-t", "acme", "--set", "registered=false", "--set", "description=Checked")
	wantMark("an update")

	// Earlier versions exported the client without "registered: true".
	old := filepath.Join(t.TempDir(), "tenants")
	file := filepath.Join(old, "acme", "clients", r.id+".yaml")
	r.cpctl("client", "delete", r.id, "-t", "acme", "--yes")
	r.cpctl("client", "create", "-f", writeConfig(t, t.TempDir(), strings.Replace(read(t, copied), "registered: true\n", "", 1)), keepText)
	r.cpctl("export", "--out", old)
	r.cpctl("client", "delete", r.id, "-t", "acme", "--yes")
	r.cpctl("client", "create", "-f", copied, keepText)
	if _, err := os.Stat(file); err != nil {
		t.Fatal(err)
	}
	r.cpctl("export", "--out", old)
	r.cpctl("client", "delete", r.id, "-t", "acme", "--yes")
	r.cpctl("apply", "-f", old, "--values", values, "--yes", "--guard-access=false")
	wantMark("an export into an older folder")
}
