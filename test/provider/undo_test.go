//go:build integration && linux

package provider

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

const (
	ordersAPI = "https://orders.acme.test"
	stockAPI  = "https://stock.acme.test"

	loginScopes = "openid+offline_access+api"
)

// These are the results of [appLogin.refresh]. The client also has the scope extra, which no login requests.
const (
	fullAccess   = "openid offline_access api for [" + ordersAPI + " " + stockAPI + "]"
	withoutScope = "openid offline_access for [" + ordersAPI + " " + stockAPI + "]"
	withoutAPI   = "openid offline_access api for [" + ordersAPI + "]"
	grantRefused = "invalid_grant"
	appRefused   = "invalid_client"
)

// appLogin is one person's login to an application, which keeps its newest refresh token.
type appLogin struct {
	*user
	client, secret string
	refreshToken   string
}

func (l *appLogin) request(pairs ...string) page {
	l.t.Helper()
	response := l.post(issuer+"/oauth/token", append(pairs, "client_id", l.client, "client_secret", l.secret)...)
	if token := response.field("refresh_token"); token != "" {
		l.refreshToken = token
	}
	return response
}

// refresh returns the scopes and the audience of a new access token, or the error code.
func (l *appLogin) refresh() string {
	l.t.Helper()
	response := l.request("grant_type", "refresh_token", "refresh_token", l.refreshToken)
	if response.status != http.StatusOK {
		return response.field("error")
	}
	var claims struct {
		Scope string
		Aud   []string
	}
	must(l.t, json.Unmarshal([]byte(payload(l.t, response.field("access_token")).text), &claims))
	return fmt.Sprint(claims.Scope, " for ", claims.Aud)
}

// undoWorld runs commands in a world whose only mirror serves the provider p.
type undoWorld struct {
	*world
	p *replica
}

func newUndoWorld(t *testing.T) undoWorld {
	w := newWorld(t, 1)
	return undoWorld{w, startReplica(t, append(w.newMirror(), "--login-rate", "0")...)}
}

// createClient creates a client with two APIs, and returns its secret.
func (w undoWorld) createClient(t *testing.T, id string, public bool) string {
	t.Helper()
	args := strings.Fields("client create " + id + " -t acme --wait --redirect-uri " + appCallback +
		" --grant-type authorization_code --grant-type refresh_token" +
		" --scope openid --scope offline_access --scope api --scope extra" +
		" --add audience=" + ordersAPI + " --add audience=" + stockAPI)
	if public {
		w.As(t).Must(w.Servers(0), append(args, "--public")...)
		return ""
	}
	file := filepath.Join(t.TempDir(), "secret")
	w.As(t).Must(w.Servers(0), append(args, "--secret-out", file)...)
	return strings.TrimSpace(readFile(t, file))
}

func (w undoWorld) logIn(t *testing.T, client, secret, scope string) *appLogin {
	t.Helper()
	l := &appLogin{user: newUser(t, w.p), client: client, secret: secret}
	query := "prompt=consent&client_id=" + client + "&scope=" + scope +
		"&resource=" + ordersAPI + "&resource=" + stockAPI
	code := l.approve(l.get(w.sso.authenticate(l.authorize(query), person("anna"))))
	l.request("grant_type", "authorization_code", "code", code, "code_verifier", l.verifier,
		"redirect_uri", appCallback).want(http.StatusOK)
	return l
}

// change runs a command, waits until the provider has its effect, and returns its revision.
func (w undoWorld) change(t *testing.T, command string) (revision string) {
	t.Helper()
	result := w.As(t).Must(w.Servers(0), append(strings.Fields(command), "--wait", "-o", "json")...)
	return fmt.Sprint(live.Decode[struct{ Revision uint64 }](t, result).Revision)
}

func (w undoWorld) undo(t *testing.T, revision string) {
	t.Helper()
	w.As(t).Must(w.Servers(0), "undo", revision, "--yes", "--wait")
}

// In each case, an active login refreshes between the mistake and its undo, and an idle one does not.
func TestUndoRepairsLoginsUnlessTheyHaveEnded(t *testing.T) {
	t.Parallel()
	w := newUndoWorld(t)
	w.cpctl("scope", "create", "extra", "-t", "acme")
	const client, tenant = "client update CLIENT -t acme ", "tenant update acme "

	for i, test := range []struct {
		name    string
		mistake string
		public  bool   // the client's refresh tokens rotate
		during  string // the active login's result before the undo
		active  string // and after it
		idle    string
	}{
		{
			name: "scope removed from the client", mistake: client + "--remove scopes=api",
			during: withoutScope, active: fullAccess, idle: fullAccess,
		},
		{
			name: "scope removed from a public client", mistake: client + "--remove scopes=api", public: true,
			during: withoutScope, active: fullAccess, idle: fullAccess,
		},
		{
			name: "offline_access removed", mistake: client + "--remove scopes=offline_access",
			during: grantRefused, active: fullAccess, idle: fullAccess,
		},
		{
			name: "API removed", mistake: client + "--remove audience=" + stockAPI,
			during: withoutAPI, active: fullAccess, idle: fullAccess,
		},
		{
			name: "all APIs replaced", mistake: client + `--set audience=["https://other.test"]`,
			during: grantRefused, active: fullAccess, idle: fullAccess,
		},
		{
			name: "grant type removed", mistake: client + "--remove grant_types=refresh_token",
			during: "unauthorized_client", active: fullAccess, idle: fullAccess,
		},
		{
			name: "client disabled", mistake: "client disable CLIENT -t acme",
			during: appRefused, active: fullAccess, idle: fullAccess,
		},
		{
			name: "scope deleted", mistake: "scope delete api -t acme --mode detach --yes",
			during: withoutScope, active: fullAccess, idle: fullAccess,
		},
		{
			name:    "scope restricted",
			mistake: tenant + `--set login.restrict=[{"scope":"api","allow":[{"groups":"admins"}]}]`,
			during:  withoutScope, active: fullAccess, idle: fullAccess,
		},
		{
			name: "tenant suspended", mistake: tenant + "--set state=suspended",
			during: appRefused, active: fullAccess, idle: fullAccess,
		},
		{
			name: "unknown upstream", mistake: tenant + "--set login.upstream=typo",
			during: "temporarily_unavailable", active: fullAccess, idle: fullAccess,
		},

		// A lockout revokes the logins that it meets.
		{
			name: "allow changed", mistake: tenant + `--set login.allow=[{"groups":"sales"}]`,
			during: grantRefused, active: grantRefused, idle: fullAccess,
		},
		{
			name: "deny added", mistake: tenant + `--set login.deny=[{"groups":"eng"}]`,
			during: grantRefused, active: grantRefused, idle: fullAccess,
		},
		{
			name: "prefix changed", mistake: tenant + "--set login.subject_prefix=other-",
			during: grantRefused, active: grantRefused, idle: fullAccess,
		},
		{
			name: "login removed", mistake: tenant + "--set login=null",
			during: grantRefused, active: grantRefused, idle: fullAccess,
		},
		{
			name: "identity provider changed", mistake: client + "--add identity_providers=other",
			during: grantRefused, active: grantRefused, idle: fullAccess,
		},

		// The client returns with its secret, but with a new UID.
		{
			name: "public client deleted", mistake: "client delete CLIENT -t acme --yes", public: true,
			during: appRefused, active: grantRefused, idle: grantRefused,
		},
		{
			name: "confidential client deleted", mistake: "client delete CLIENT -t acme --yes",
			during: appRefused, active: grantRefused, idle: grantRefused,
		},
		{
			name: "secrets revoked by a new method", mistake: client + "--set token_endpoint_auth_method=none",
			during: fullAccess, active: appRefused, idle: appRefused,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			id := fmt.Sprint("app", i)
			secret := w.createClient(t, id, test.public)
			active := w.logIn(t, id, secret, loginScopes)
			idle := w.logIn(t, id, secret, loginScopes)

			revision := w.change(t, strings.ReplaceAll(test.mistake, "CLIENT", id))
			if got := active.refresh(); got != test.during {
				t.Errorf("during the mistake, a refresh gave %q, want %q", got, test.during)
			}
			w.undo(t, revision)
			if got := active.refresh(); got != test.active {
				t.Errorf("after the undo, the active login got %q, want %q", got, test.active)
			}
			if got := idle.refresh(); got != test.idle {
				t.Errorf("after the undo, the idle login got %q, want %q", got, test.idle)
			}
		})
	}

	t.Run("login that began during the mistake", func(t *testing.T) {
		secret := w.createClient(t, "late", false)
		revision := w.change(t, "client update late -t acme --remove scopes=api")
		late := w.logIn(t, "late", secret, loginScopes)
		w.undo(t, revision)
		if got := late.refresh(); got != withoutScope {
			t.Errorf("after the undo, the login got %q, want %q", got, withoutScope)
		}
	})

	t.Run("secret rotated without overlap", func(t *testing.T) {
		secret := w.createClient(t, "rotated", false)
		login := w.logIn(t, "rotated", secret, loginScopes)
		file := filepath.Join(t.TempDir(), "secret")
		revision := w.change(t, "client secret rotate rotated -t acme --overlap 0s --secret-out "+file)
		r := w.Cpctl(w.Servers(0), nil, "undo", revision, "--yes")
		if !strings.Contains(r.Stderr, "cannot be restored") {
			t.Errorf("undo printed %q, want a refusal to restore the secret", r.Stderr)
		}
		if got := login.refresh(); got != appRefused {
			t.Errorf("after the undo, the old secret gave %q, want %q", got, appRefused)
		}
		login.secret = readFile(t, file)
		if got := login.refresh(); got != fullAccess {
			t.Errorf("after the undo, the new secret gave %q, want %q", got, fullAccess)
		}
	})

	t.Run("max_session lowered", func(t *testing.T) {
		secret := w.createClient(t, "short", false)
		idle := w.logIn(t, "short", secret, loginScopes)
		active := w.logIn(t, "short", secret, loginScopes)
		revision := w.change(t, tenant+"--set login.max_session=5s")
		active.refresh()
		w.undo(t, revision)
		poll.Until(t, live.Patience, "the active login has ended", func() bool {
			return active.refresh() == grantRefused
		})
		if got := idle.refresh(); got != fullAccess {
			t.Errorf("after the undo, the idle login got %q, want %q", got, fullAccess)
		}
	})

	t.Run("Keycloak mode turned on", func(t *testing.T) {
		secret := w.createClient(t, "plain", false)
		plain := w.logIn(t, "plain", secret, "api")
		offline := w.logIn(t, "plain", secret, loginScopes)
		revision := w.change(t, tenant+"--set settings.cpctl/keycloak=true")
		if got := plain.refresh(); !strings.HasPrefix(got, "api for") {
			t.Errorf("during the mistake, a refresh gave %q, want the scope api", got)
		}
		offline.refresh()
		w.undo(t, revision)
		if got := plain.refresh(); got != grantRefused {
			t.Errorf("after the undo, the login without offline_access got %q, want %q", got, grantRefused)
		}
		if got := offline.refresh(); got != fullAccess {
			t.Errorf("after the undo, the login with offline_access got %q, want %q", got, fullAccess)
		}
	})

	t.Run("logins revoked during the mistake", func(t *testing.T) {
		secret := w.createClient(t, "revoked", false)
		byClient := w.logIn(t, "revoked", secret, loginScopes)
		byOperator := w.logIn(t, "revoked", secret, loginScopes)

		revision := w.change(t, `client update revoked -t acme --set audience=["https://other.test"]`)
		byClient.post(issuer+"/revoke", "client_id", "revoked", "client_secret", secret, "token", byClient.refreshToken)
		w.undo(t, revision)
		if got := byClient.refresh(); got != grantRefused {
			t.Errorf("after the undo, the login that its client revoked got %q, want %q", got, grantRefused)
		}

		revision = w.change(t, tenant+`--set login.deny=[{"groups":"eng"}]`)
		w.As(t).Must(w.Servers(0), "session", "revoke", "-t", "acme", "--claim", "sub=anna", "--yes", "--wait")
		w.undo(t, revision)
		if got := byOperator.refresh(); got != grantRefused {
			t.Errorf("after the undo, the login that an operator revoked got %q, want %q", got, grantRefused)
		}
	})
}
