//go:build integration && linux

package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider/node"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/redistest"
)

const appCallback = "https://app.example/cb"

// replicaPair is a node and two replicas of the provider, which serve requests in turn.
type replicaPair struct {
	node         *node.Node
	redis        *redistest.Server
	flags        []string
	base, issuer string
}

func startReplicaPair(t *testing.T) *replicaPair {
	t.Helper()
	d := &replicaPair{redis: redistest.Start(t)}
	var err error
	if d.node, err = node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.node.Remove() })
	keyFile := filepath.Join(d.node.Dir, "secret.key")
	createFile(t, keyFile, "\ufeff"+strings.Repeat("a1", 32)+"\r\n")
	d.flags = []string{"-listen", "127.0.0.1:0", "-data-dir", filepath.Join(d.node.Dir, "n"), "-keys-dir", d.node.KeyDir(),
		"-redis", d.redis.URL, "-secret-key-file", keyFile}

	replicas := []http.Handler{d.replica(t), d.replica(t)}
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { replicas[requests.Add(1)%2].ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	d.base, d.issuer = server.URL, server.URL+"/acme"

	manifest := filepath.Join(d.node.Dir, "manifest.yaml")
	var text strings.Builder
	for _, slug := range []string{"acme", "globex"} {
		d.cpctl(t, "tenant", "create", slug, "--issuer", d.base+"/"+slug, "--set", "key_policy.alg=ES256", "--set", "registration=open")
		d.cpctl(t, "key", "rotate", "-t", slug)
		for id, extra := range map[string]string{
			"app":      "first_party: false",
			"agent":    "registered: true, client_name: <Agent>, logo_uri: 'https://app.example/logo.png'",
			"pairwise": "subject_type: pairwise",
		} {
			text.WriteString("---\n{kind: client, tenant: " + slug + ", client_id: " + id + ", token_endpoint_auth_method: none, " + extra +
				", redirect_uris: ['" + appCallback + "'], scopes: [openid, profile, email, address, phone]" +
				", grant_types: [authorization_code, 'urn:ietf:params:oauth:grant-type:device_code']}\n")
		}
	}
	createFile(t, manifest, text.String())
	d.cpctl(t, "apply", "-f", manifest)
	if err := d.node.ExportKeys(); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d *replicaPair) replica(t *testing.T, extraFlags ...string) http.Handler {
	t.Helper()
	c, err := parseFlags(append(extraFlags, d.flags...), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	handler, closeStore, err := newServer(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeStore)
	return handler
}

func (d *replicaPair) cpctl(t *testing.T, args ...string) {
	t.Helper()
	if _, err := d.node.Cpctl(args...); err != nil {
		t.Fatal(err)
	}
}

// visitor is a browser. It follows redirects until they leave the provider.
type visitor struct {
	*replicaPair
	t      *testing.T
	client *http.Client
}

func (d *replicaPair) newVisitor(t *testing.T) *visitor {
	jar, _ := cookiejar.New(nil)
	return &visitor{d, t, &http.Client{Jar: jar, CheckRedirect: func(next *http.Request, _ []*http.Request) error {
		if !strings.HasPrefix(next.URL.String(), d.base+"/") {
			return http.ErrUseLastResponse
		}
		return nil
	}}}
}

// result returns the page of a response. For a redirect, its address is the target.
func (v *visitor) result(res *http.Response, err error) page {
	v.t.Helper()
	p := read(v.t, res, err)
	if target := res.Header.Get("Location"); target != "" {
		p.address = target
	}
	return p
}

func (v *visitor) get(address string) page { v.t.Helper(); return v.result(v.client.Get(address)) }

func (v *visitor) submit(at page, field, value string) page {
	v.t.Helper()
	return v.result(v.client.PostForm(at.address, url.Values{field: {value}}))
}

// authorize starts a login. The parameters in query replace the defaults.
func (v *visitor) authorize(issuer, query string) page {
	v.t.Helper()
	request, _ := url.ParseQuery(query)
	for name, value := range map[string]string{
		"client_id": "app", "redirect_uri": appCallback, "response_type": "code", "scope": "openid email",
		"code_challenge": "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM", "code_challenge_method": "S256", // RFC 7636 appendix B
	} {
		if !request.Has(name) {
			request.Set(name, value)
		}
	}
	return v.get(issuer + "/authorize?" + request.Encode())
}

// want checks that the page's text or address contains each of the strings.
func (v *visitor) want(p page, wanted ...string) page {
	v.t.Helper()
	for _, s := range wanted {
		if !strings.Contains(p.address+"\n"+p.text, s) {
			_, body, _ := strings.Cut(p.text, "</style>")
			v.t.Fatalf("want %q, got %d at %s\n%s", s, p.status, p.address, body)
		}
	}
	return p
}

// post sends a request as the client, and returns the JSON response.
func (v *visitor) post(path string, form url.Values) (response map[string]any) {
	v.t.Helper()
	form.Set("client_id", "app")
	p := v.result(http.PostForm(v.issuer+path, form))
	if err := json.Unmarshal([]byte(p.text), &response); err != nil || p.status != http.StatusOK {
		v.t.Fatalf("POST %s = %+v, want status 200 and JSON", path, p)
	}
	return response
}

// redeem exchanges the code of a finished login, and returns the ID token and its claims.
func (v *visitor) redeem(p page) (idToken string, claims map[string]any) {
	v.t.Helper()
	target, _ := url.Parse(v.want(p, appCallback, "code=").address)
	idToken = v.post("/oauth/token", url.Values{
		"grant_type": {"authorization_code"}, "code": target.Query()["code"], "redirect_uri": {appCallback},
		"code_verifier": {"dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"},
	})["id_token"].(string)
	payload, _ := base64.RawURLEncoding.DecodeString(strings.Split(idToken, ".")[1])
	if err := json.Unmarshal(payload, &claims); err != nil {
		v.t.Fatal(err)
	}
	return idToken, claims
}

func (v *visitor) logIn(user string) (idToken string, claims map[string]any) {
	v.t.Helper()
	return v.redeem(v.submit(v.submit(v.authorize(v.issuer, ""), "name", user), "answer", "yes"))
}

func TestReplicasShareSessions(t *testing.T) {
	t.Parallel()
	d := startReplicaPair(t)
	const loginForm, consentForm = "Your name", "Allow access?"

	t.Run("session", func(t *testing.T) {
		v := d.newVisitor(t)
		v.want(v.authorize(d.issuer, "prompt=none"), "error=login_required")
		hint, first := v.logIn("anna")
		_, second := v.redeem(v.authorize(d.issuer, "prompt=none&max_age=3600&id_token_hint="+hint))
		if second["sub"] != "anna" {
			t.Errorf("sub of the second ID token = %v, want anna", second["sub"])
		}
		if first["sid"] == nil {
			t.Errorf("the first ID token has no sid: %v", first)
		}
		for _, claim := range []string{"auth_time", "sid"} {
			if second[claim] != first[claim] {
				t.Errorf("%s of the second ID token = %v, want %v as in the first", claim, second[claim], first[claim])
			}
		}

		otherHint, _ := d.newVisitor(t).logIn("other")
		v.want(v.authorize(d.issuer, "prompt=none&id_token_hint="+otherHint), "error=login_required")
		v.want(v.authorize(d.issuer, "prompt=login"), loginForm)
		v.want(v.authorize(d.issuer, "max_age=0"), loginForm)
		v.want(v.authorize(d.base+"/globex", ""), loginForm)
		v.want(v.submit(v.authorize(d.issuer, "prompt=login"), "name", "\x1b[2J"), loginForm)
		v.redeem(v.submit(v.submit(v.authorize(d.issuer, "prompt=login"), "name", "anna"), "answer", "yes"))
	})

	t.Run("consent", func(t *testing.T) {
		v := d.newVisitor(t)
		v.logIn("anna")
		v.want(v.authorize(d.issuer, "prompt=consent"), consentForm)
		v.want(v.authorize(d.issuer, "prompt=none&scope=openid+phone"), "error=consent_required")
		consent := v.want(v.authorize(d.issuer, "scope=openid+phone"), consentForm, "See your phone number.")
		if strings.Contains(consent.text, "unverified") {
			t.Error("an operator's client is marked as unverified")
		}

		// Only a form on this page, in this browser, can approve.
		v.want(v.get(consent.address+"&answer=yes"), consentForm)
		v.want(d.newVisitor(t).submit(consent, "answer", "yes"), "log in first")
		crossSite, _ := http.NewRequest(http.MethodPost, consent.address, strings.NewReader("answer=yes"))
		crossSite.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Sec-Fetch-Site": {"same-site"}}
		if p := v.result(v.client.Do(crossSite)); p.status != http.StatusForbidden {
			t.Errorf("a form from another origin got %+v", p)
		}
		v.want(v.submit(consent, "answer", "no"), "error=access_denied")
	})

	t.Run("self-registered client", func(t *testing.T) {
		v := d.newVisitor(t)
		v.logIn("anna")
		for range 2 { // the approval is not remembered
			consent := v.want(v.authorize(d.issuer, "client_id=agent"), "unverified", "<strong>app.example</strong>", "&lt;Agent&gt;")
			if strings.Contains(consent.text, "logo.png") {
				t.Error("the page shows an unverified logo")
			}
			v.want(v.submit(consent, "answer", "yes"), "code=")
		}
	})

	t.Run("unsupported client", func(t *testing.T) {
		if p := d.newVisitor(t).authorize(d.issuer, "client_id=pairwise"); p.status != http.StatusForbidden {
			t.Errorf("a client with pairwise subjects got %d at %s", p.status, p.address)
		}
	})

	t.Run("logout", func(t *testing.T) {
		v, otherDevice, otherUser := d.newVisitor(t), d.newVisitor(t), d.newVisitor(t)
		v.logIn("leaver")
		otherDevice.logIn("leaver")
		otherUser.logIn("stayer")
		v.want(v.get(d.issuer+"/end_session?id_token_hint=invalid"), "Log out?")
		v.want(v.submit(v.want(v.get(d.issuer+"/end_session"), "Log out?"), "answer", "no"), "You are logged in as leaver")
		v.want(v.submit(v.get(d.issuer+"/end_session"), "answer", "yes"), "You are logged out")
		otherDevice.want(otherDevice.authorize(d.issuer, "prompt=none"), "error=login_required")
		otherUser.redeem(otherUser.authorize(d.issuer, "prompt=none"))

		hint, _ := v.logIn("leaver")
		otherDevice.want(otherDevice.get(d.issuer), "You are logged out")
		v.want(v.get(d.issuer+"/end_session?id_token_hint="+hint), "You are logged out")

		// An ID token from another session logs nobody out, whoever sends it.
		v.logIn("leaver")
		for _, sender := range []*visitor{v, otherUser, d.newVisitor(t)} {
			sender.want(sender.get(d.issuer+"/end_session?id_token_hint="+hint), "Log out?")
		}
		v.want(v.get(d.issuer), "You are logged in as leaver")
	})

	t.Run("device", func(t *testing.T) {
		v := d.newVisitor(t)
		v.logIn("anna")
		device := v.post("/device_authorization", url.Values{"scope": {"openid email"}})
		code := device["user_code"].(string)
		form := v.want(v.get(device["verification_uri_complete"].(string)), `value="`+code+`"`)
		v.want(v.submit(form, "user_code", "WRONG"), "incorrect")
		v.want(v.submit(v.want(v.submit(form, "user_code", code), consentForm, code), "answer", "yes"), "Your device is connected")
		tokens := v.post("/oauth/token", url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {device["device_code"].(string)}})
		if tokens["access_token"] == nil {
			t.Errorf("the device got %v", tokens)
		}

		for guesses := 0; v.submit(form, "user_code", "WRONG").status != http.StatusTooManyRequests; guesses++ {
			if guesses > 40 { // each replica allows ten guesses, and may reset its count once
				t.Fatal("guesses are not limited")
			}
		}
	})

	t.Run("health", func(t *testing.T) {
		v := d.newVisitor(t)
		health := func(replica http.Handler, status int, text string) {
			poll.Until(t, time.Minute, "the health check reports: "+text, func() bool {
				w := httptest.NewRecorder()
				replica.ServeHTTP(w, httptest.NewRequest(http.MethodGet, healthPath, nil))
				return w.Code == status && strings.Contains(w.Body.String(), text)
			})
		}
		strict, tolerant := d.replica(t, "-max-age", "2s"), d.replica(t, "-max-age", "1h")
		health(strict, http.StatusOK, "ok")
		d.node.Stop()
		health(strict, http.StatusServiceUnavailable, "the files are too old")
		health(tolerant, http.StatusOK, "ok")
		v.logIn("anna")

		d.redis.Stop()
		health(tolerant, http.StatusServiceUnavailable, "the store is unreachable")
		v.want(v.get(d.issuer+"/"), "temporarily unavailable")
	})
}

func TestInvalidFlagsAreExplained(t *testing.T) {
	dir := t.TempDir()
	short := filepath.Join(dir, "short")
	createFile(t, short, "abcd\n")
	provider := "-listen 127.0.0.1:0 -data-dir " + dir + " -keys-dir " + dir
	for args, want := range map[string]string{
		"serve":                                  "only flags",
		"-max-age 1h":                            "-listen is required",
		"-data-dir d":                            "must be used together",
		"-listen 127.0.0.1:0":                    "requires -data-dir",
		provider + " -listen :0":                 "loopback",
		provider + " -max-age 0":                 "must be positive",
		provider + " -allow-network 10.0.0.1":    "no '/'",
		provider + " -ca-file " + short:          "no PEM certificate",
		provider + " -secret-key-file " + short:  "64 hexadecimal digits",
		provider + " -redis unix://" + dir + "/": "requires -secret-key-file",
		provider + " -secret-key-file k -redis unix://:hunter2@" + dir: "set REDIS_PASSWORD",
	} {
		c, err := parseFlags(strings.Fields(args), io.Discard)
		if err == nil {
			err = runProvider(canceledContext(t), io.Discard, c)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error reveals the password: %v", args, err)
		}
	}
}

func canceledContext(t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}
