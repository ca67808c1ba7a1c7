//go:build linux

package gate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	long.TempInMemory()
	os.Exit(m.Run())
}

const (
	issuer = "https://id.acme.test"
	ledger = "https://ledger.acme.test"
)

// world is a tenant that a test changes and publishes with the node's publisher. Its scope report depends on write.
// test/provider tests gates with a real cluster and provider.
type world struct {
	t         testing.TB
	dir       string
	tx        *store.Tx
	publisher *publish.Publisher
	revision  uint64

	tenant store.Tenant
	app    store.Client

	moreClaims map[string]any // for new tokens
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, dir: t.TempDir(), tx: store.NewImage().Begin()}
	w.tenant = store.Tenant{
		FormatVersion: "1.0", Kind: "tenant", Slug: "acme", UID: "uid", State: "active", Issuer: issuer, Gated: true,
		Login: &store.Login{Upstream: "corp", Allow: []map[string]string{{"groups": "eng"}}},
	}
	w.app = store.Client{
		FormatVersion: "1.0", Kind: "client", Tenant: "acme", ClientID: "app", UID: "app-uid", Enabled: true, Audience: []string{ledger},
		GrantTypes: []string{"authorization_code", "client_credentials"}, Scopes: []string{"read", "write", "report", "email"},
	}
	for _, name := range []string{"read", "write", "email"} {
		w.setScope(name)
	}
	w.setScope("report", "write")
	key, err := testKeys.keys[0].MarshalJSON()
	w.must(err)
	w.load(store.JWKSPath("acme"), &store.JWKS{Keys: []json.RawMessage{key}})

	w.publisher, err = publish.Open(publish.Config{Dir: w.dir, ClusterID: "6f1c2a52-0d0b-4f3e-9a55-3b9f2f6a1c01", Group: -1})
	w.must(err)
	t.Cleanup(func() { w.publisher.Close() })
	w.commit(func(img *store.Image, _ []string) { w.publisher.Start(img) })
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) load(path string, doc any) { w.must(w.tx.Load(path, store.Encode(doc))) }

func (w *world) setScope(name string, dependsOn ...string) {
	w.load(store.ScopePath("acme", name), &store.Scope{FormatVersion: "1.0", Kind: "scope", Tenant: "acme", Name: name, DependsOn: dependsOn})
}

func (w *world) addClient(id string) {
	w.load(store.ClientPath("acme", id), &store.Client{FormatVersion: "1.0", Kind: "client", Tenant: "acme", ClientID: id})
}

// publish publishes the changes, including those of the fields tenant and app.
func (w *world) publish() { w.commit(w.publisher.Publish) }

func (w *world) commit(publish func(*store.Image, []string)) {
	w.load(store.TenantPath("acme"), &w.tenant)
	w.load(store.ClientPath("acme", "app"), &w.app)
	w.revision = w.tx.Advance()
	publish(w.tx.Freeze(w.revision, 1))
	w.must(w.publisher.Wait(context.Background(), w.revision))
}

func (w *world) files() *reader.Reader {
	files, err := reader.Open(w.dir)
	w.must(err)
	return files
}

func (w *world) gate(o Options) *Gate {
	o.Tenant = "acme"
	if o.Resource == "" {
		o.Resource = ledger
	}
	g, err := New(reader.NewCache(w.files()), o)
	w.must(err)
	return g
}

// token returns a token of app that lasts 15 minutes. It is a person's if there are groups.
func (w *world) token(subject, scope string, groups ...any) string {
	files, id := reader.NewCache(w.files()), rand.Text()
	tenant, err := files.Tenant("acme")
	w.must(err)
	stamp := loginrules.Stamp{ClientUID: w.app.UID, Revision: w.revision}
	if len(groups) > 0 {
		request := loginrules.Request{Scopes: strings.Fields(scope), DependsOn: loginrules.Dependencies(files, tenant, &err)}
		stamp.SetPerson(tenant, id, loginrules.User{Claims: claims.Set{"sub": subject, "groups": groups}}, request)
	}
	all := map[string]any{
		"iss": issuer, "sub": subject, "aud": []string{ledger}, "exp": time.Now().Add(15 * time.Minute).Unix(), "client_id": "app",
		"jti": id, "nbf": time.Now().Unix(), "scope": scope, "cpctl": stamp, "email": subject + "@acme.test", "email_verified": true,
	}
	maps.Copy(all, w.moreClaims)
	payload, _ := json.Marshal(all)
	if all["cpctl_chain"] != nil {
		return signed(w.t, chainHeader, string(payload))
	}
	return signed(w.t, gatedHeader, string(payload))
}

// outcome returns the scopes with which a gate admits a token, or else the status of its refusal.
func outcome(g *Gate, token string) string {
	switch t, err := g.Check(token); {
	case err == nil:
		return t.Scope
	case errors.Is(err, ErrInvalid):
		return "401"
	case errors.Is(err, ErrScope):
		return "403"
	}
	return "503"
}

func (w *world) want(g *Gate, token, want string) {
	w.t.Helper()
	if got := outcome(g, token); got != want {
		_, err := g.Check(token)
		w.t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

func newRequest(method, token string, body io.Reader) *http.Request {
	r := httptest.NewRequest(method, "/", body)
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}

// openStream starts a request that lasts until it is aborted, and returns its context.
func (w *world) openStream(g *Gate, token string) context.Context {
	w.t.Helper()
	admitted := make(chan context.Context, 1)
	go func() {
		defer close(admitted)
		g.Serve(httptest.NewRecorder(), newRequest("GET", token, nil).WithContext(w.t.Context()), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			admitted <- r.Context()
			<-r.Context().Done()
		}))
	}()
	ctx := <-admitted
	if ctx == nil {
		w.t.Fatal("the stream was refused")
	}
	return ctx
}
