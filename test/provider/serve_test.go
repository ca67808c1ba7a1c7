//go:build integration && linux

package provider

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/providertest"
	"github.com/cpctl/cpctl/test/support/redistest"
)

func (p *replica) probe(t *testing.T, path string) page {
	t.Helper()
	return newUser(t, p).get("http://" + p.monitor + path)
}

func TestUseReportsAreFlushedOnSIGTERM(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)
	newUser(t, p).machineToken(w.batchSecret).want(http.StatusOK)
	must(t, p.Cmd.Process.Signal(syscall.SIGTERM))
	poll.Until(t, live.Patience, "the use reaches the node", func() bool {
		list := w.Must(w.Servers(0), "client", "secret", "list", "batch", "-t", "acme", "-o", "json")
		return strings.Contains(string(list.Stdout), `"last_reported_use": "`)
	})
}

// This test runs three nodes, Redis, and two replicas that each have a mirror.
func TestReplicasHonorRevocationsAndSurviveOutages(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t, "requirepass hunter2")
	w := newWorld(t, 3)
	shared := []string{
		"--redis", redis.URL, "--redis-password-file", writeFile(t, w.Dir, "redis.password", "hunter2\n"),
		"--secret-key-file", writeFile(t, w.Dir, "secret.key", strings.Repeat("a1", 32)),
	}
	flags := append(w.newMirror(), shared...)
	replicas := []*replica{startReplica(t, flags...), startReplica(t, append(w.newMirror(), shared...)...)}

	// prepare starts a login at the other replica, and returns what a user can turn into tokens at p.
	prepare := func(t *testing.T, p, other *replica) (u *user, tokens page, code string) {
		u = newUser(t, other)
		redirect := u.authorize("")
		u.Transport = p
		code = u.approve(u.get(w.sso.authenticate(redirect, ssoLogin{})))
		u.Transport = other
		tokens = u.redeem(code).want(http.StatusOK)
		u.Transport = p
		return u, u.refresh(tokens).want(http.StatusOK), u.authorize("").want(http.StatusFound, "code=").parameter("code")
	}

	for name, c := range map[string]struct{ change, undo []string }{
		"deny": {
			[]string{"tenant", "update", "acme", "--add", `login.deny={"email": "ANNA@acme.test"}`},
			[]string{"tenant", "update", "acme", "--set", "login.deny=[]"},
		},
		"client disable": {[]string{"client", "disable", "app", "-t", "acme"}, []string{"client", "enable", "app", "-t", "acme"}},
	} {
		t.Run(name, func(t *testing.T) {
			var checks []func()
			for i, p := range replicas {
				u, tokens, code := prepare(t, p, replicas[1-i])
				pending := newUser(t, p)
				callback := w.sso.authenticate(pending.authorize(""), ssoLogin{})
				checks = append(checks, func() {
					for what, response := range map[string]page{"refresh": u.refresh(tokens), "code": u.redeem(code)} {
						if response.status != http.StatusBadRequest && response.status != http.StatusUnauthorized {
							t.Errorf("replica %d responds to a %s with %d %s", i, what, response.status, response.text)
						}
					}
					if session := u.authorize("prompt=none"); session.parameter("code") != "" {
						t.Errorf("replica %d still accepts the session", i)
					}
					if login := pending.get(callback); login.status < http.StatusBadRequest {
						t.Errorf("replica %d continues a login: %+v", i, login)
					}
				})
			}
			w.cpctl(append(c.change, "--wait")...)
			for _, check := range checks {
				check()
			}
			w.cpctl(append(c.undo, "--wait")...)
		})
	}

	t.Run("machine client", func(t *testing.T) {
		first, second := newUser(t, replicas[0]), newUser(t, replicas[1])
		token := first.machineToken(w.batchSecret).want(http.StatusOK).field("access_token")
		second.asBatch(w.batchSecret, "/oauth/introspect", "token", token).want(http.StatusOK, `"active":true`)
		second.asBatch(w.batchSecret, "/revoke", "token", token).want(http.StatusOK)
		first.asBatch(w.batchSecret, "/oauth/introspect", "token", token).want(http.StatusOK, `"active":false`)

		w.cpctl("client", "disable", "batch", "-t", "acme", "--wait")
		for _, p := range replicas {
			newUser(t, p).machineToken(w.batchSecret).want(http.StatusUnauthorized)
			p.wantLog(t, "client=batch", "disabled")
		}
		w.cpctl("client", "enable", "batch", "-t", "acme", "--wait")
	})

	t.Run("all nodes and Redis are down", func(t *testing.T) {
		strict := startReplica(t, append(flags, "--max-age", "10s")...)
		newUser(t, strict).machineToken(w.batchSecret).want(http.StatusOK)
		for _, n := range w.Nodes {
			n.Kill()
		}
		newUser(t, replicas[0]).logIn(w.sso, ssoLogin{})

		redis.Stop()
		poll.Until(t, live.Patience, "--max-age is exceeded", func() bool { return strict.probe(t, "/readyz").status == http.StatusServiceUnavailable })
		newUser(t, strict).machineToken(w.batchSecret).want(http.StatusServiceUnavailable)
		for _, p := range append(replicas, startReplica(t, flags...)) {
			u := newUser(t, p)
			token := u.machineToken(w.batchSecret).want(http.StatusOK).field("access_token")
			u.asBatch(w.batchSecret, "/oauth/introspect", "token", token).want(http.StatusServiceUnavailable)
			p.probe(t, "/readyz").want(http.StatusOK)
			p.probe(t, "/metrics").want(http.StatusOK, "cpctl_provider_redis_up 0", "cpctl_provider_ready 1", "cpctl_provider_files_age_seconds ")
			if _, count, _ := strings.Cut(p.probe(t, "/metrics").text, `{endpoint="token",grant_type="client_credentials",result="ok"} `); count == "" || count[0] == '0' {
				t.Errorf("the token was not counted: %.10q", count)
			}
		}
	})
}

// runProvider runs the program until it exits. The status of the result is the exit code.
func runProvider(t *testing.T, env []string, flags ...string) page {
	t.Helper()
	cmd := providerCommand(flags...)
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must(t, err)
	}
	return page{t: t, status: cmd.ProcessState.ExitCode(), text: string(out)}
}

// writeCertificate writes a self-signed certificate and its key, and returns the flags that name them.
func writeCertificate(t *testing.T, dir, host string) (roots *x509.CertPool, flags []string) {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{DNSNames: []string{host}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	roots = x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	return roots, []string{
		"--tls-cert-file", writeFile(t, dir, "tls.crt", string(certificate)),
		"--tls-key-file", writeFile(t, dir, "tls.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))),
	}
}

// A mirror writes data.fresh shortly after it reports that it is ready.
func TestCheckWaitsForTheFirstHeartbeat(t *testing.T) {
	t.Parallel()
	d := deploy(newWorld(t, 1), 1, nil)
	check, mirror := append(d.flagsOf(0), "--check"), d.mirrors[0]
	runProvider(t, nil, check...).want(0)

	mirror.Kill()
	must(t, os.Remove(filepath.Join(mirror.Dir, "data.fresh")))
	runProvider(t, nil, check...).want(exitFindings, "the mirror has not reached the cluster")

	mirror.Start()
	mirror.Ready()
	runProvider(t, nil, check...).want(0)
}

func TestProviderFlagsAndHealthChecks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	flags := w.newMirror()

	t.Run("certificate is reloaded", func(t *testing.T) {
		dir := t.TempDir()
		roots, tlsFlags := writeCertificate(t, dir, "id.acme.test")
		p := startReplica(t, append(tlsFlags, flags...)...)
		verifies := func() bool {
			conn, err := tls.Dial("tcp", strings.TrimPrefix(p.url, "https://"), &tls.Config{RootCAs: roots, ServerName: "id.acme.test"})
			return err == nil && conn.Close() == nil
		}
		p.transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "id.acme.test"}, DisableKeepAlives: true}
		newUser(t, p).machineToken(w.batchSecret).want(http.StatusOK)

		writeFile(t, dir, "tls.key", "half written")
		poll.Until(t, live.Patience, "the invalid key is noticed", func() bool {
			return verifies() && strings.Contains(readFile(t, p.logFile), "cannot reload a file")
		})
		roots, _ = writeCertificate(t, dir, "id.acme.test")
		poll.Until(t, live.Patience, "the new certificate is served", verifies)

		must(t, p.Process.Process.Signal(syscall.SIGTERM))
		must(t, p.Wait())
	})

	t.Run("logins per address", func(t *testing.T) {
		for proxy, want := range map[string]int{"127.0.0.1": http.StatusSeeOther, "10.0.0.0/8": http.StatusTooManyRequests} {
			p := startReplica(t, append(flags, "--login-rate", "2", "--trusted-proxy", proxy)...)
			from := func(address string) *user {
				return newUser(t, roundTripper(func(r *http.Request) (*http.Response, error) {
					r.Header.Set("X-Forwarded-For", address)
					return p.RoundTrip(r)
				}))
			}
			from("192.0.2.1").authorize("").want(http.StatusSeeOther)
			from("192.0.2.1").authorize("").want(http.StatusSeeOther)
			from("192.0.2.1").authorize("").want(http.StatusTooManyRequests)
			from("192.0.2.1").post(issuer+"/device_authorization", "client_id", "app").want(http.StatusTooManyRequests, "slow_down")
			from("192.0.2.1").machineToken(w.batchSecret).want(http.StatusOK)
			from("192.0.2.2").authorize("").want(want)
		}
	})

	t.Run("registration is forwarded", func(t *testing.T) {
		w.cpctl("tenant", "update", "acme", "--set", "registration=open", "--wait")
		defer w.cpctl("tenant", "update", "acme", "--set", "registration=null", "--wait")
		down := live.ReserveAddress(t)
		register := func(p *replica) page {
			u := newUser(t, p)
			r, _ := http.NewRequest(http.MethodPost, issuer+"/register", strings.NewReader(`{"redirect_uris": ["https://self.test/cb"]}`))
			r.Header = http.Header{"X-Forwarded-For": {"192.0.2.66, 192.0.2.7"}, "Origin": {"https://self.test"}, "Sec-Fetch-Site": {"cross-site"}}
			return u.read(u.Do(r))
		}
		p := startReplica(t, append(flags, "--register-node", down+","+w.Nodes[0].HTTP("public HTTP"), "--trusted-proxy", "127.0.0.1")...)
		client := register(p).want(http.StatusCreated)
		r, _ := http.NewRequest(http.MethodGet, client.field("registration_client_uri"), nil)
		r.Header.Set("Authorization", "Bearer "+client.field("registration_access_token"))
		u := newUser(t, p)
		u.read(u.Do(r)).want(http.StatusOK, "https://self.test/cb")
		if audit := string(w.Must(w.Servers(0), "audit", "-o", "json").Stdout); !strings.Contains(audit, "192.0.2.7") || strings.Contains(audit, "192.0.2.66") {
			t.Errorf("the audit log does not have the caller's address:\n%s", audit)
		}
		register(startReplica(t, append(flags, "--register-node", down)...)).want(http.StatusServiceUnavailable)
	})

	t.Run("private jwks_uri is not fetched", func(t *testing.T) {
		address := "https://" + live.ReserveAddress(t) + "/keys"
		w.cpctl("client", "create", "keyed", "-t", "acme", "--grant-type", "client_credentials", "--set", "token_endpoint_auth_method=private_key_jwt", "--set", "jwks_uri="+address, "--wait")
		for flag, want := range map[string]string{"--allow-registered-network": "no address that is public", "--allow-jwks-network": "connection refused"} {
			p := startReplica(t, append(flags, flag, "127.0.0.0/8")...)
			newUser(t, p).post(issuer+"/oauth/token", "grant_type", "client_credentials", "client_assertion", assertionOf(t, "keyed"),
				"client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
			p.wantLog(t, address, want)
		}
	})

	t.Run("not ready without keys", func(t *testing.T) {
		p := startReplica(t, append(flags, "--keys-dir", t.TempDir())...)
		p.probe(t, "/livez").want(http.StatusOK)
		p.probe(t, "/readyz").want(http.StatusServiceUnavailable)
		p.wantLog(t, "tenant=acme", "cannot sign", "--signing-keys")
		newUser(t, p).get("http://other.test/x").want(http.StatusNotFound, "No tenant has an issuer")
		p.wantLog(t, "no tenant's issuer matches other.test/x")
	})

	t.Run("check", func(t *testing.T) {
		check := append(flags, "--check")
		runProvider(t, nil, check...).want(0, "tenant acme: ok", "redirect URI to register at "+w.sso.URL+": "+issuer+"/callback")
		runProvider(t, nil, "--check", "--data-dir", t.TempDir()).want(exitUnavailable, "cannot read the mirror's files")

		runProvider(t, nil, append(check, "--register-node", live.ReserveAddress(t))...).want(exitFindings, "cannot reach a --register-node")

		w.cpctl("tenant", "create", "bare", "--set", `login={"upstream": "corp", "allow": [{"groups": "eng"}]}`)
		w.cpctl("tenant", "update", "acme", "--set", "registration=open")
		w.cpctl("client", "update", "app", "-t", "acme", "--set", "subject_type=pairwise", "--set", `identity_providers=["other"]`, "--wait")
		writeFile(t, w.Dir, "corp.secret", "outdated-secret")
		_, tlsFlags := writeCertificate(t, t.TempDir(), "other.test")
		env := []string{
			"CPCTL_PROVIDER_REDIS=unix://" + filepath.Join(w.Dir, "none"),
			"CPCTL_PROVIDER_SECRET_KEY_FILE=" + writeFile(t, w.Dir, "secret.key", strings.Repeat("a1", 32)),
		}
		report := runProvider(t, env, append(check, tlsFlags...)...).want(exitFindings,
			"Redis is unreachable", "cannot confirm client_id and client_secret", "not valid for id.acme.test", "no --register-node",
			"does not support its subject_type", `identity_providers do not include "corp"`,
			"tenant bare: has problems", "it has no issuer", "cpctl key rotate -t bare", "does not list bare in its tenants")
		if strings.Contains(report.text, "outdated-secret") {
			t.Errorf("the report has the secret:\n%s", report.text)
		}

		p := startReplica(t, flags...)
		p.wantLog(t, "tenant=bare", "cpctl key rotate -t bare")
		p.probe(t, "/readyz").want(http.StatusOK) // one tenant without keys does not stop the others
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// assertionOf returns a client assertion that is valid except for its key.
func assertionOf(t *testing.T, client string) string {
	_, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	must(t, err)
	assertion, err := jwt.Signed(signer).Claims(jwt.Claims{
		Issuer: client, Subject: client, Audience: jwt.Audience{issuer}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Minute)),
	}).Serialize()
	must(t, err)
	return assertion
}

func TestReadyLineWaitsForTheFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	m := w.AddMirror("late", w.mirrorToken)
	must(t, os.MkdirAll(m.Dir, 0o700))
	monitor := live.ReserveAddress(t)
	p := providertest.Start(t, providerCommand("--listen", "127.0.0.1:0", "--data-dir", m.Dir, "--http", monitor))
	poll.Until(t, live.Patience, "/readyz fails", func() bool {
		response, err := http.Get("http://" + monitor + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusServiceUnavailable
	})
	m.Start()
	p.Next("ready")
}
