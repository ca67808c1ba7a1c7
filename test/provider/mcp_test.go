//go:build integration

package provider

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

const mcpResource = "https://mcp.acme.test/mcp"

// startMCPWorld starts a replica whose tenant has one resource, and lets anyone register a client with the scope api.
func startMCPWorld(t *testing.T) (*world, *replica) {
	w := newWorld(t, 1)
	w.cpctl("tenant", "update", "acme", "--set", "registration=open", "--add", "registration_scopes=api", "--add", `resources={"uri": "`+mcpResource+`"}`)
	return w, startReplica(t, append(w.newMirror(), "--register-node", w.Nodes[0].HTTP("public HTTP"), "--trusted-proxy", "127.0.0.1")...)
}

func (w *world) allowForRegistration(scopes ...string) {
	w.cpctl("tenant", "update", "acme", "--set", "registration_scopes="+toJSON(w.t, scopes), "--wait")
}

// mcpClient is a self-registered public client and its user's browser.
type mcpClient struct {
	*user
	sso *fakeSSO
	id  string
}

func registerMCPClient(w *world, p *replica, scope string) mcpClient {
	u := newUser(w.t, p)
	body := `{"redirect_uris": ["` + appCallback + `"], "token_endpoint_auth_method": "none", "grant_types": ["authorization_code", "refresh_token"], "scope": "` + scope + `"}`
	return mcpClient{u, w.sso, u.read(u.Post(issuer+"/register", "application/json", strings.NewReader(body))).want(http.StatusCreated).field("client_id")}
}

// logIn returns the consent page and the tokens.
func (c mcpClient) logIn(scope string) (consent, tokens page) {
	c.t.Helper()
	consent = c.authorize(url.Values{"client_id": {c.id}, "scope": {scope}, "resource": {mcpResource}}.Encode())
	if consent.status == http.StatusSeeOther {
		consent = c.get(c.sso.authenticate(consent, ssoLogin{}))
	}
	return consent, c.post(issuer+"/oauth/token", "grant_type", "authorization_code", "client_id", c.id, "code", c.approve(consent), "code_verifier", c.verifier)
}

func (c mcpClient) refresh(tokens page, scope string) page {
	return c.post(issuer+"/oauth/token", "grant_type", "refresh_token", "client_id", c.id, "refresh_token", tokens.field("refresh_token"), "scope", scope)
}

func (p page) wantScope(scope string) page {
	p.t.Helper()
	return p.want(http.StatusOK, `"scope":"`+scope+`"`)
}

func TestMCPClientGetsMoreScopesInALogin(t *testing.T) {
	t.Parallel()
	w, p := startMCPWorld(t)
	c := registerMCPClient(w, p, "api")
	for _, name := range []string{"write", "admin", "internal"} {
		w.cpctl("scope", "create", name, "-t", "acme")
	}
	w.allowForRegistration("api", "write", "admin", "missing")
	w.setLogin(`"allow": [{"groups": "eng"}], "restrict": [{"scope": "admin", "allow": []}]`)
	consent, tokens := c.logIn("api write admin internal missing")
	if _, afterResource, _ := strings.Cut(consent.text, mcpResource); !containsAll(afterResource, []string{">api<", ">write<"}) {
		t.Errorf("the scopes do not follow the resource:\n%s", consent.text)
	}
	tokens = c.refresh(tokens.wantScope("api write"), "").wantScope("api write")

	w.allowForRegistration("api")
	c.refresh(tokens, "").wantScope("api")

	w.allowForRegistration("api", "write")
	w.cpctl("client", "update", c.id, "-t", "acme", "--set", `scopes=["write"]`, "--wait")
	_, tokens = c.logIn("api write")
	tokens.wantScope("write")
}

func TestMCPClientGetsMoreScopesAfterOneOfItsScopesWasDeleted(t *testing.T) {
	t.Parallel()
	w, p := startMCPWorld(t)
	w.cpctl("tenant", "update", "acme", "--set", "gated=true") // level 7
	w.cpctl("scope", "create", "old", "-t", "acme")
	w.cpctl("scope", "create", "write", "-t", "acme")
	w.allowForRegistration("api", "old", "write")
	c := registerMCPClient(w, p, "api old")
	w.allowForRegistration("api", "write")
	w.cpctl("scope", "delete", "old", "-t", "acme", "--mode", "detach", "--yes", "--wait")
	_, tokens := c.logIn("api write")
	tokens.wantScope("api write")
}

func TestMCPClientKeepsItsScopesAfterALabelAndARestore(t *testing.T) {
	t.Parallel()
	w, p := startMCPWorld(t)
	w.cpctl("scope", "create", "write", "-t", "acme")
	w.allowForRegistration("api", "write")
	public, u := registerMCPClient(w, p, "api"), newUser(t, p)
	registerConfidential := func() mcpClient {
		r := u.read(u.Post(issuer+"/register", "application/json", strings.NewReader(`{"redirect_uris": ["`+appCallback+`"], "scope": "api"}`))).want(http.StatusCreated)
		return mcpClient{newUser(t, roundTripper(func(request *http.Request) (*http.Response, error) {
			request.SetBasicAuth(r.field("client_id"), r.field("client_secret"))
			return p.RoundTrip(request)
		})), w.sso, r.field("client_id")}
	}
	plain, labeled, narrowed := registerConfidential(), registerConfidential(), registerConfidential()
	w.cpctl("client", "update", narrowed.id, "-t", "acme", "--set", `scopes=["write"]`)
	label := func(team string, clients ...mcpClient) {
		for _, c := range clients {
			w.cpctl("client", "update", c.id, "-t", "acme", "--set", "labels.team="+team, "--wait")
		}
	}
	check := func() {
		t.Helper()
		for c, want := range map[mcpClient]string{public: "api write", plain: "api write", labeled: "api write", narrowed: "write"} {
			_, tokens := c.logIn("api write")
			tokens.wantScope(want)
		}
	}
	label("data", labeled, narrowed)
	check()

	archive := w.Dir + "/backup.tgz"
	w.cpctl("snapshot", "save", archive)
	w.cpctl("tenant", "delete", "acme", "--yes")
	w.cpctl("restore", archive, "-t", "acme", "--yes", "--wait-all")
	check()

	label("web", public, plain, labeled, narrowed)
	w.cpctl("restore", archive, "-t", "acme", "--yes", "--wait-all")
	check()
}

func TestMCPServiceGetsNoMoreScopesOnItsOwn(t *testing.T) {
	t.Parallel()
	w, p := startMCPWorld(t)
	w.allowForRegistration("api", "email")
	token := w.Dir + "/registrar.token"
	w.cpctl("token", "create", "--role", "registrar", "--name", "partners", "-t", "acme", "--out", token)
	u := newUser(t, p)
	r, _ := http.NewRequest(http.MethodPost, issuer+"/register", strings.NewReader(`{"grant_types": ["client_credentials"], "scope": "api"}`))
	r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(readFile(t, token)))
	c := u.read(u.Do(r)).want(http.StatusCreated)
	u.post(issuer+"/oauth/token", "grant_type", "client_credentials", "client_id", c.field("client_id"), "client_secret", c.field("client_secret"), "scope", "api email").wantScope("api")
}

func TestMCPClientMayFallBackToOpenIDScopes(t *testing.T) {
	t.Parallel()
	w, p := startMCPWorld(t)
	const fallback = "openid email profile"
	for _, step := range []struct{ allowed, requested, want string }{
		{"api", fallback, "api"},
		{"api offline_access", fallback + " offline_access", "offline_access api"},
		{"api", "offline_access", "api"},
		{"api offline_access", "offline_access", "offline_access api"},
		{"api " + fallback, fallback + " api", fallback + " api"},
	} {
		w.allowForRegistration(strings.Fields(step.allowed)...)
		c := registerMCPClient(w, p, step.requested)
		_, tokens := c.logIn(step.requested)
		c.refresh(tokens.wantScope(step.want), step.requested).wantScope(step.want)
	}
}
