package main

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// gatedManifests is formatted with a slug, an issuer and an algorithm.
const gatedManifests = `{"kind":"tenant","slug":%[1]q,"issuer":%[2]q,"gated":true,"key_policy":{"alg":%[3]q},` +
	`"token_policy":{"access_token_ttl":"1h"},"login":{"upstream":"` + upstream + `","allow":[{"groups":"eng"}],"deny":[{"groups":"suspended"}]}}
{"kind":"scope","tenant":%[1]q,"name":"` + scope + `"}
{"kind":"client","tenant":%[1]q,"client_id":"` + webClient + `","token_endpoint_auth_method":"none","grant_types":["authorization_code"],` +
	`"redirect_uris":["` + redirectURI + `"],"scopes":["email","` + scope + `"],"audience":["` + audience + `"]}
`

// gateHost is what gates and their peers need: a node with a gated tenant for each algorithm, a provider, and an API.
type gateHost struct {
	*bench
	cluster *nodes.Cluster
	member  string // HOST:PORT of the node
	files   *reader.Reader

	provider    *provider.Provider
	issuer, api *httptest.Server
}

func (h *gateHost) tokenFile() string { return filepath.Join(h.dir, "gate.token") }

func (h *gateHost) issuerOf(t *tenant) string { return h.issuer.URL + "/" + t.slug }

// startNode builds cpctl, unless -cpctl names it, and starts a cluster of one.
func (h *gateHost) startNode() (err error) {
	h.cluster = &nodes.Cluster{Binary: *cpctl, Base: h.dir, Logs: h.dir}
	if *cpctl == "" {
		if h.cluster, err = nodes.Build(h.dir, ""); err != nil {
			return err
		}
	}
	if err := h.cluster.Found(1); err != nil {
		return err
	}
	h.processes = append(h.processes, h.cluster.Nodes[0].Process)
	status, err := h.cluster.Status(context.Background())
	if err != nil {
		return err
	}
	h.member = status.Nodes[0].Address
	h.files, err = reader.Open(h.cluster.Nodes[0].Files)
	return err
}

// run runs a command of cpctl.
func (h *gateHost) run(args ...string) error {
	cmd := exec.Command(h.cluster.Binary, args...)
	cmd.Env = append(os.Environ(), "CPCTL_SERVER="+h.cluster.Nodes[0].Server(), "XDG_CONFIG_HOME="+h.dir, "XDG_STATE_HOME="+h.dir)
	_, err := nodes.Timed(cmd)
	return err
}

// createTenants creates a tenant for each algorithm, and one token for all their gates.
func (h *gateHost) createTenants(algs ...string) (map[string]*tenant, error) {
	all, tokenArgs := map[string]*tenant{}, []string{"token", "create", "--role", "gate", "--name", "api", "--out", h.tokenFile()}
	for _, alg := range algs {
		t := &tenant{slug: strings.ToLower(alg), alg: alg, dataDir: h.dir}
		all[alg], tokenArgs = t, append(tokenArgs, "-t", t.slug)
		manifests := filepath.Join(h.dir, t.slug+".jsonl")
		if err := os.WriteFile(manifests, fmt.Appendf(nil, gatedManifests, t.slug, h.issuerOf(t), alg), 0o600); err != nil {
			return nil, err
		}
		if err := os.MkdirAll(t.keyDir(), 0o700); err != nil {
			return nil, err
		}
		for _, args := range [][]string{{"apply", "-f", manifests}, {"key", "rotate", "-t", t.slug, "--wait"}, {"key", "export", "-t", t.slug, "--out", t.keyFile()}} {
			if err := h.run(args...); err != nil {
				return nil, err
			}
		}
		jwk, err := os.ReadFile(t.keyFile())
		if err == nil {
			err = t.key.UnmarshalJSON(jwk)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, h.run(tokenArgs...)
}

// newProvider returns a provider that issues tokens as cpctl-provider does. It takes a login's hint for the person.
func (h *gateHost) newProvider() (*provider.Provider, error) {
	return provider.New(h.files, provider.Options{
		SecretKey: [32]byte{1}, Store: provider.NewMemory(), KeyDir: filepath.Join(h.dir, "keys"), Handles: []string{"login"},
		TypedAccessTokens: true, UserClaimsInAccessTokens: true, DisableUseReports: true, TokenExchange: true,
		Claims: func(_ context.Context, _, subject string) (map[string]any, error) {
			groups := []any{"eng", "staff", "emea", "on-call", "ledger"}
			return object{"sub": subject, "email": subject + "@acme.example", "email_verified": true, "groups": groups}, nil
		},
		Pages: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			login, err := h.provider.Login(r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			login.Subject, login.AuthTime = login.LoginHint, time.Now()
			h.provider.Grant(w, r, login)
		}),
	})
}

// issue returns the access tokens of count different people.
func (h *gateHost) issue(t *tenant, count int) ([]string, error) {
	challenge := sha256.Sum256([]byte(verifier))
	tokens := make([]string, count)
	for i := range tokens {
		location := h.issuerOf(t) + "/authorize?" + url.Values{
			"client_id": {webClient}, "response_type": {"code"}, "scope": {"email " + scope}, "redirect_uri": {redirectURI}, "resource": {audience},
			"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"}, "login_hint": {personOf(int64(i))},
		}.Encode()
		var cookies []*http.Cookie
		for !strings.HasPrefix(location, redirectURI) {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, location, nil)
			for _, c := range cookies {
				r.AddCookie(c)
			}
			h.provider.ServeHTTP(w, r)
			if location = w.Header().Get("Location"); location == "" {
				return nil, fmt.Errorf("a login ended with status %d: %s", w.Code, w.Body)
			}
			cookies = append(cookies, w.Result().Cookies()...)
		}

		_, query, _ := strings.Cut(location, "?")
		form := url.Values{"grant_type": {"authorization_code"}, "client_id": {webClient}, "code_verifier": {verifier}, "redirect_uri": {redirectURI}}
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, h.issuerOf(t)+"/oauth/token", strings.NewReader(query+"&"+form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		h.provider.ServeHTTP(w, r)
		var response tokenResponse
		if json.Unmarshal(w.Body.Bytes(), &response) != nil || response.AccessToken == "" {
			return nil, fmt.Errorf("no token after the redirect to %s: %s", location, w.Body)
		}
		tokens[i] = response.AccessToken
	}
	return tokens, nil
}

func personOf(n int64) string { return fmt.Sprintf("person-%09d", n) }
