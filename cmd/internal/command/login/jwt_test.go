package login

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestJWTIsFetchedFromGitHubActions(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	github := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/token", http.StatusFound)
		case r.Header.Get("Authorization") != "Bearer job-secret":
			w.WriteHeader(http.StatusForbidden)
		case requests.Add(1) == 1:
			w.WriteHeader(http.StatusBadGateway)
		default:
			json.NewEncoder(w).Encode(map[string]string{"value": r.FormValue("api-version") + " " + r.FormValue("audience")})
		}
	}))
	defer github.Close()
	request := func(url, bearer string) (string, error) {
		vars := map[string]string{githubURLVariable: url, githubTokenVariable: bearer}
		return githubJWT(t.Context(), func(name string) string { return vars[name] }, "cpctl://a&b")
	}

	if jwt, err := request(github.URL+"/token?api-version=2.0", "job-secret"); jwt != "2.0 cpctl://a&b" || err != nil {
		t.Errorf("after a server error: %q, %v", jwt, err)
	}
	for _, tt := range []struct {
		url, bearer, want string
		exit              int
	}{
		{"", "", "there is no JWT", 2},
		{github.URL, "other-secret", "HTTP status 403", 7},
		{github.URL + "/moved", "job-secret", "HTTP status 302", 7},
		{strings.Replace(github.URL, "127.0.0.1", "localhost", 1), "job-secret", "does not use https", 2},
	} {
		_, err := request(tt.url, tt.bearer)
		if assert.ErrorContains(t, err, tt.want, tt.url) {
			assert.Equal(t, tt.exit, cli.ExitCode(err), tt.url)
			assert.NotContains(t, err.Error(), "-secret", tt.url)
		}
	}
}

// startSSO starts an issuer whose device authorization and token endpoints return the given
// JSON, with status 400 if that is an error. If device is empty, the issuer does not offer the
// device flow.
func startSSO(t *testing.T, device, token string) *cluster.TrustInfo {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		base := "https://" + r.Host
		body, isEndpoint := map[string]string{"/device": device, "/token": token}[r.URL.Path]
		if !isEndpoint {
			metadata := map[string]string{"issuer": base, "token_endpoint": base + "/token"}
			if device != "" {
				metadata["device_authorization_endpoint"] = base + "/device"
			}
			json.NewEncoder(w).Encode(metadata)
			return
		}
		if r.FormValue("client_id") != "cpctl" || r.FormValue("scope") != "openid groups" {
			t.Errorf("%s received %v", r.URL.Path, r.Form)
		}
		if strings.Contains(body, `"error"`) {
			w.WriteHeader(http.StatusBadRequest)
		}
		io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return &cluster.TrustInfo{Name: "staff", Issuer: server.URL, IssuerCA: string(ca), ClientID: "cpctl", Scopes: []string{"openid", "groups"}}
}

func TestJWTIsObtainedWithTheDeviceFlow(t *testing.T) {
	t.Parallel()
	const code = `{"device_code":"device-secret","user_code":"AB\u001b[2JCD","verification_uri":"https://sso.example/d","interval":1,"expires_in":600}`
	const granted = `{"access_token":"a","token_type":"bearer","id_token":"the.id.token"}`
	for name, tt := range map[string]struct {
		device, token, want string
		exit                int
	}{
		"granted":          {code, granted, "", 0},
		"denied":           {code, `{"error":"access_denied"}`, "was denied", 7},
		"expired":          {code, `{"error":"expired_token"}`, "not completed in time", 10},
		"never completed":  {strings.Replace(code, "600", "2", 1), `{"error":"authorization_pending"}`, "not completed in time", 10},
		"no ID token":      {code, `{"access_token":"a","token_type":"bearer"}`, "no ID token", 7},
		"unknown client":   {`{"error":"invalid_client","error_description":"no such client"}`, "", "invalid_client: no such client", 7},
		"no device flow":   {"", "", "does not offer the device flow", 2},
		"unencrypted page": {strings.Replace(code, "https", "http", 1), granted, "does not use https", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var stderr bytes.Buffer
			env := &cli.Env{Err: &stderr, Args: []string{"-o", "json"}}
			cli.HoldStderr(env) // which must not delay the prompt
			jwt, err := deviceJWT(t.Context(), env, startSSO(t, tt.device, tt.token), "")
			if tt.exit != 0 {
				assert.ErrorContains(t, err, tt.want)
				assert.Equal(t, tt.exit, cli.ExitCode(err), "exit code")
				return
			}
			const prompt = "to log in, open this page and enter the code AB\uFFFD[2JCD:\n  https://sso.example/d\n"
			assert.NoError(t, err)
			assert.Equal(t, "the.id.token", jwt)
			assert.Equal(t, prompt, stderr.String())
		})
	}
}

// This issuer requires PKCE and a client secret, and its first poll fails.
func TestDeviceFlowWorksWithAStrictAndFlakyIssuer(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(http.ResponseWriter){
		"server error":    func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) },
		"lost connection": func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var challenge atomic.Value
			var polls atomic.Int32
			sso := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				base, verifier := "http://"+r.Host, sha256.Sum256([]byte(r.FormValue("code_verifier")))
				switch {
				case r.Method == http.MethodGet:
					json.NewEncoder(w).Encode(map[string]any{"issuer": base, "token_endpoint": base + "/token",
						"device_authorization_endpoint": base + "/device", "code_challenge_methods_supported": []string{"S256"}})
				case r.FormValue("client_secret") != "the-secret":
					http.Error(w, "wrong secret", http.StatusUnauthorized)
				case r.URL.Path == "/device":
					challenge.Store(r.FormValue("code_challenge_method") + " " + r.FormValue("code_challenge"))
					io.WriteString(w, `{"device_code":"d","user_code":"u","verification_url":"https://sso.example/d","interval":1}`)
				case challenge.Load() != "S256 "+base64.RawURLEncoding.EncodeToString(verifier[:]):
					http.Error(w, "wrong verifier", http.StatusBadRequest)
				case polls.Add(1) == 1:
					fail(w)
				default:
					io.WriteString(w, `{"access_token":"a","token_type":"bearer","id_token":"the.id.token"}`)
				}
			}))
			defer sso.Close()

			var stderr bytes.Buffer
			l := &login{env: &cli.Env{Err: &stderr, Getenv: func(name string) string { return map[string]string{clientSecretVariable: "the-secret"}[name] }}}
			if name == "server error" { // a file takes precedence over the variable
				l.env.Getenv = func(string) string { return "other" }
				l.clientSecretFile = filepath.Join(t.TempDir(), "secret")
				if err := os.WriteFile(l.clientSecretFile, []byte("the-secret\r\n"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			jwt, err := l.requestJWT(t.Context(), &cluster.TrustInfo{Issuer: sso.URL, ClientID: "cpctl"})
			assert.NoError(t, err)
			assert.Equal(t, "the.id.token", jwt)
			assert.Contains(t, stderr.String(), "retrying")
		})
	}
}

func TestDeviceFlowRespectsTheNoInputFlag(t *testing.T) {
	env := &cli.Env{Err: io.Discard}
	env.Flags.NoInput = true
	if _, err := deviceJWT(t.Context(), env, startSSO(t, "", ""), ""); err == nil || !strings.Contains(err.Error(), "--no-input") {
		t.Errorf("got %v", err)
	}
}

func TestIssuerClientCancelsRequestsThatHaveNoContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	hanging := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	}))
	defer hanging.Close()
	client, err := issuerClient(ctx, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Get(hanging.URL); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
