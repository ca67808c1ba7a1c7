//go:build integration && linux

package provider

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/redistest"
)

// recheckWorld is a world with Redis, 30-day sessions, and the upstreams corp and other, which have recheck.
type recheckWorld struct {
	*world
	redis *redistest.Server
	p     *replica
}

func newRecheckWorld(t *testing.T, interval string) recheckWorld {
	w := recheckWorld{world: newAccessWorld(t), redis: redistest.Start(t)}
	w.cpctl("tenant", "update", "acme", "--set", "login.max_session=30d")
	w.writeRecheck(interval)
	corp := readFile(t, w.upstreams)
	writeFile(t, w.Dir, "upstreams.yaml", corp+strings.Replace(corp, "corp", "other", 1))
	w.p = w.newReplica(t)
	return w
}

// newReplica starts a replica. After the test, it checks that none of the SSO's refresh tokens has leaked.
func (w recheckWorld) newReplica(t *testing.T) *replica {
	p := startReplica(t, append(w.newMirror(), append(w.redisFlags(w.redis.URL+"?"), "--login-rate", "0")...)...)
	client := w.redis.Client(t)
	t.Cleanup(func() {
		p.terminate()
		text := readFile(t, p.logFile)
		for _, key := range client.Keys(context.Background(), "*").Val() {
			value := client.Get(context.Background(), key).Val()
			var account struct{ Grant string }
			json.Unmarshal([]byte(value), &account)
			grant, _ := base64.StdEncoding.DecodeString(account.Grant)
			text += value + string(grant)
		}
		if strings.Contains(text, "sso-refresh-") {
			t.Error("the log or the store has a refresh token of the SSO")
		}
	})
	return p
}

// after calls f while a user's requests go to a provider whose clock is ahead.
func (w recheckWorld) after(t *testing.T, offset time.Duration, u *user, f func(t *testing.T)) {
	t.Helper()
	providerAt(t, time.Now().Add(offset), w.Dir, w.redis, func(t *testing.T, via http.RoundTripper) {
		u.t, u.Transport = t, via
		f(t)
	})
	u.t, u.Transport = t, w.p
}

// refreshHeld refreshes, and keeps the new tokens if there are any.
func (h *holdings) refreshHeld() page {
	h.t.Helper()
	response := h.refresh(h.tokens)
	if response.status == http.StatusOK {
		h.tokens = response
	}
	return response
}

func disabled(l *ssoLogin) { l.status, l.code = http.StatusBadRequest, "invalid_grant" }

func inGroups(groups ...string) func(*ssoLogin) {
	return func(l *ssoLogin) { l.userinfo["groups"] = append(groups, "eng") }
}

func TestRecheckPrecedesEveryKindOfToken(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "20s")
	for name, request := range map[string]func(holdings) page{
		"code":    func(h holdings) page { return h.redeem(h.code) },
		"refresh": func(h holdings) page { return h.refresh(h.tokens) },
		"cookie":  func(h holdings) page { return h.redeem(h.authorize(allScopes + "&prompt=none").parameter("code")) },
		"device": func(h holdings) page {
			return h.post(issuer+"/oauth/token", "grant_type", deviceGrant, "client_id", "app", "device_code", h.deviceCode)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w.sso.refreshes.Store(0)
			mover, leaver := logInFully(t, w.p, w.sso, person("ana", "finance")), logInFully(t, w.p, w.sso, person("ben"))
			introspect := func(h holdings) page {
				return h.asBatch(w.batchSecret, "/oauth/introspect", "token", h.tokens.field("access_token"))
			}
			w.sso.change(inGroups("sre"))
			w.after(t, 21*time.Second, mover.user, func(t *testing.T) {
				introspect(mover).want(http.StatusOK, `"groups":["finance","eng"]`)
				mover.post(issuer+"/userinfo", "access_token", mover.tokens.field("access_token")).want(http.StatusOK, "finance")
				if n := w.sso.refreshes.Load(); n != 0 {
					t.Errorf("the SSO has had %d refreshes that were not due", n)
				}
				payload(t, request(mover).want(http.StatusOK).field("access_token")).want(http.StatusOK, `"groups":["sre","eng"]`)
				introspect(mover).want(http.StatusOK, `"groups":["sre","eng"]`)
			})

			w.sso.change(disabled)
			w.after(t, 21*time.Second, leaver.user, func(*testing.T) { request(leaver).want(http.StatusBadRequest) })
			if got := leaver.use(t, w.p, w.world); len(got) > 0 || w.sso.refreshes.Load() != 2 {
				t.Errorf("after %d refreshes at the SSO, the leaver has %v", w.sso.refreshes.Load(), got)
			}
			leaver.authorize("").want(http.StatusSeeOther, w.sso.URL)
		})
	}
}

func TestRecheckResponses(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "5m")
	const confirmed, ended, refused, failed = "confirmed", "ended", "refused", "failed"
	failsWith := func(status int, code string) func(*ssoLogin) {
		return func(l *ssoLogin) { l.status, l.code = status, code }
	}
	for _, c := range []struct {
		name, want string
		change     func(*ssoLogin)
	}{
		{"a rotated token and no nonce", confirmed, nil},
		{"no new refresh token", confirmed, func(l *ssoLogin) { l.keepsToken = true }},
		{"no ID token", confirmed, func(l *ssoLogin) { l.noIDToken = true }},
		{"an expired ID token", confirmed, func(l *ssoLogin) { l.idToken["exp"] = 1 }},
		{"no name in the ID token", confirmed, func(l *ssoLogin) { l.idToken["email"] = nil }},
		{"no userinfo, but groups in the ID token", confirmed, func(l *ssoLogin) { l.userinfo["error"], l.idToken["groups"] = "down", []string{"eng"} }},

		{"invalid_grant", ended, disabled},
		{"invalid_grant with 401", ended, failsWith(http.StatusUnauthorized, "invalid_grant")},
		{"invalid_grant with 403", ended, failsWith(http.StatusForbidden, "invalid_grant")},
		{"invalid_grant with 500", ended, failsWith(http.StatusInternalServerError, "invalid_grant")},
		{"interaction_required", ended, failsWith(http.StatusBadRequest, "interaction_required")},
		{"login_required", ended, failsWith(http.StatusUnauthorized, "login_required")},
		{"consent_required", ended, failsWith(http.StatusBadRequest, "consent_required")},
		{"mfa_required", ended, failsWith(http.StatusForbidden, "mfa_required")},
		{"admin_policy_enforced", ended, failsWith(http.StatusBadRequest, "admin_policy_enforced")},
		{"another user in the ID token", ended, func(l *ssoLogin) { l.idToken["sub"] = "eve" }},
		{"another user in userinfo", ended, func(l *ssoLogin) { l.userinfo["sub"] = "eve" }},
		{"no longer in the allowed group", refused, func(l *ssoLogin) { l.userinfo["groups"] = nil }},

		{"an expired client secret", failed, failsWith(http.StatusUnauthorized, "invalid_client")},
		{"an error without a cause", failed, failsWith(http.StatusInternalServerError, "invalid_request")},
		{"no source answers", failed, func(l *ssoLogin) { l.noIDToken, l.userinfo["error"] = true, "down" }},
		{"the source of the groups does not answer", failed, func(l *ssoLogin) { l.userinfo["error"] = "down" }},
		{"the ID token has only other groups", failed, func(l *ssoLogin) {
			l.userinfo["error"], l.idToken["groups"] = http.StatusTooManyRequests, []string{"all"}
		}},
		{"userinfo refuses the new token", failed, func(l *ssoLogin) { l.userinfo["error"], l.idToken["groups"] = http.StatusUnauthorized, []string{"eng"} }},
		{"the keys are unavailable after a rotation", failed, func(l *ssoLogin) { w.sso.keysDown.Store(true); l.userinfo["error"] = "down" }},
		{"the login's ID token again", failed, func(l *ssoLogin) { l.idToken["iat"], l.idToken["groups"], l.userinfo["error"] = 1000, "eng", "down" }},
	} {
		t.Run(c.name, func(t *testing.T) {
			login := person("ana")
			login.idToken["email"], login.idToken["acr"], login.idToken["auth_time"], login.idToken["iat"] = "ana@acme.test", "gold", 1000, 1000
			h := holdings{user: newUser(t, w.p)}
			h.tokens = h.redeem(h.approve(h.get(w.sso.authenticate(h.authorize(allScopes), login)))).want(http.StatusOK)
			var issuedAt int
			respond := func(change func(*ssoLogin)) {
				w.sso.change(func(l *ssoLogin) {
					issuedAt++
					l.idToken["acr"], l.idToken["auth_time"], l.idToken["iat"] = "none", 2000, 2000+issuedAt
					if change != nil {
						change(l)
					}
				})
			}
			works := func(t *testing.T) {
				payload(t, h.refreshHeld().want(http.StatusOK).field("id_token")).want(http.StatusOK, `"acr":"gold"`, `"auth_time":1000`, `"email":"ana@acme.test"`)
			}

			respond(c.change)
			if c.want == ended || c.want == refused {
				w.after(t, 6*time.Minute, h.user, func(*testing.T) { h.refreshHeld().want(http.StatusBadRequest, "invalid_grant") })
				if c.want == ended {
					respond(nil)
				}
				h.authorize("").want(http.StatusSeeOther, w.sso.URL)
				return
			}
			w.after(t, 6*time.Minute, h.user, works)
			w.after(t, 65*time.Minute, h.user, works)
			w.after(t, 71*time.Minute, h.user, func(t *testing.T) {
				if c.want == confirmed {
					works(t)
					return
				}
				before := w.sso.refreshes.Load()
				h.refreshHeld().want(http.StatusServiceUnavailable)
				h.authorize("").want(http.StatusSeeOther, w.sso.URL)
				h.authorize("prompt=none").want(http.StatusFound, "error=login_required")
				if n := w.sso.refreshes.Load() - before; n != 1 {
					t.Errorf("three requests caused %d refreshes at the SSO", n)
				}
			})
			respond(nil)
			w.sso.keysDown.Store(false)
			w.after(t, 80*time.Minute, h.user, works)

			respond(failsWith(http.StatusBadGateway, "")) // the next outage has its own hour
			w.after(t, 100*time.Minute, h.user, works)
		})
	}
}

func TestRecheckGivesAnIdleSessionNoGrace(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "5m")
	h := holdings{user: newUser(t, w.p)}
	w.after(t, -21*24*time.Hour, h.user, func(*testing.T) { h.tokens = h.logIn(w.sso, person("ana")) })

	w.sso.change(func(l *ssoLogin) { l.userinfo["error"] = http.StatusUnauthorized })
	h.refreshHeld().want(http.StatusServiceUnavailable)
	h.authorize("prompt=none").want(http.StatusFound, "error=login_required")
	w.p.wantLog(t, "a recheck failed", "the user may be disabled")
	if strings.Contains(readFile(t, w.p.logFile), "userinfo: false") {
		t.Error("the log suggests a setting that would admit the disabled user")
	}

	w.sso.change(nil)
	w.after(t, time.Minute, h.user, func(*testing.T) { h.refreshHeld().want(http.StatusOK) })
}

func TestRecheckEndsASessionThatAloneIsRefused(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1s")
	// After two hours, ana's refreshes fail, with these steps between them.
	const wait, brief, confirm, outage = "wait", "wait briefly", "confirm ben", "fail with status 502"
	for _, c := range []struct {
		name   string
		status int
		code   string
		steps  [][]string
		ends   bool
	}{
		{"Dex", http.StatusBadRequest, "invalid_request", [][]string{{wait, confirm}}, true},
		{"status 403", http.StatusForbidden, "access_denied", [][]string{{wait}, {brief, confirm}}, true},
		{"an error that may mean the client", http.StatusBadRequest, "unauthorized_client", [][]string{{wait, confirm}}, true},

		{"everybody is refused", http.StatusBadRequest, "invalid_request", [][]string{{wait}, {wait}}, false},
		{"an earlier confirmation", http.StatusBadRequest, "invalid_request", [][]string{{brief, confirm}, {wait}}, false},
		{"an outage in between", http.StatusBadRequest, "invalid_request", [][]string{{wait, outage, brief, confirm}}, false},
		{"invalid_client", http.StatusBadRequest, "invalid_client", [][]string{{wait, confirm}}, false},
		{"temporarily_unavailable", http.StatusBadRequest, "temporarily_unavailable", [][]string{{wait, confirm}}, false},
		{"no OAuth error", http.StatusForbidden, "", [][]string{{wait, confirm}}, false},
		{"status 429", http.StatusTooManyRequests, "invalid_request", [][]string{{wait, confirm}}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			ana, ben := holdings{user: newUser(t, w.p)}, holdings{user: newUser(t, w.p)}
			ana.tokens, ben.tokens = ana.logIn(w.sso, person("ana")), ben.logIn(w.sso, person("ben"))
			refreshWith := func(status int, code string) page {
				w.sso.change(func(l *ssoLogin) { l.status, l.code = status, code })
				defer w.sso.change(nil)
				return ana.refreshHeld()
			}
			w.after(t, 2*time.Hour, ana.user, func(t *testing.T) {
				ben.t, ben.Transport = t, ana.Transport
				response := refreshWith(c.status, c.code)
				for _, steps := range c.steps {
					response.want(http.StatusServiceUnavailable)
					for _, step := range steps {
						switch step {
						case wait:
							time.Sleep(time.Minute)
						case brief:
							time.Sleep(10 * time.Second)
						case confirm:
							ben.refreshHeld().want(http.StatusOK)
						case outage:
							refreshWith(http.StatusBadGateway, "").want(http.StatusServiceUnavailable)
						}
					}
					response = refreshWith(c.status, c.code)
				}

				time.Sleep(time.Minute) // the SSO would now confirm the session
				if c.ends {
					response.want(http.StatusBadRequest, "invalid_grant")
					ana.authorize("prompt=none").want(http.StatusFound, "error=login_required")
				} else {
					response.want(http.StatusServiceUnavailable)
					ana.refreshHeld().want(http.StatusOK)
				}
				ben.refreshHeld().want(http.StatusOK)
			})
		})
	}
}

func TestMisindentedRecheckIsReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)

	w.writeUpstreams("tenants: [acme], authorization_parameters: {recheck: 5m}")
	poll.Until(t, live.Patience, "the file is reloaded", func() bool { return newUser(t, p).authorize("").parameter("recheck") != "" })
	p.wantLog(t, "level=WARN", "recheck is inside authorization_parameters")
}

func TestRecheckIsSharedByClientsAndReplicas(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1m")
	w.cpctl("client", "create", "wiki", "-t", "acme", "--public", "--redirect-uri", appCallback, "--scope", "api", "--set", "first_party=true",
		"--grant-type", "authorization_code", "--grant-type", "refresh_token", "--wait")
	replicas, clients := []*replica{w.p, w.newReplica(t)}, []string{"wiki", "app"}

	// The session is two minutes old, and began without a consent page. A later login of the same person must not affect it.
	u, login := newUser(t, w.p), person("ana")
	var tokens [50]page
	w.after(t, -2*time.Minute, u, func(*testing.T) {
		u.get(w.sso.authenticate(u.authorize("client_id=wiki"), login)).want(http.StatusFound, "code=")
		u.approve(u.authorize(""))
		for i := range tokens {
			tokens[i] = u.post(issuer+"/oauth/token", "grant_type", "authorization_code", "client_id", clients[i%2],
				"code", u.authorize("client_id="+clients[i%2]).parameter("code"), "code_verifier", u.verifier, "redirect_uri", appCallback).want(http.StatusOK)
		}
	})
	newUser(t, w.p).logIn(w.sso, login)

	w.sso.change(func(l *ssoLogin) {
		time.Sleep(2100 * time.Millisecond) // a slow SSO
		inGroups("sre")(l)
	})
	var responses [len(tokens)]page
	var callers sync.WaitGroup
	for i := range tokens {
		callers.Go(func() {
			responses[i] = newUser(t, replicas[i/2%2]).post(issuer+"/oauth/token", "grant_type", "refresh_token", "client_id", clients[i%2], "refresh_token", tokens[i].field("refresh_token"))
		})
	}
	callers.Wait()
	for _, response := range responses {
		payload(t, response.want(http.StatusOK).field("access_token")).want(http.StatusOK, `"groups":["sre","eng"]`)
	}
	if n := w.sso.refreshes.Load(); n != 1 {
		t.Errorf("the SSO had %d refreshes", n)
	}
}

// hang makes the SSO spend the tokens of one person's refreshes, and respond only after release is called.
func (s *fakeSSO) hang(t *testing.T, subject string, change func(*ssoLogin)) (release func()) {
	released := make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	s.change(func(l *ssoLogin) {
		if l.idToken["sub"] == subject {
			<-released
		}
		change(l)
	})
	return release
}

func (s *fakeSSO) awaitRefreshes(t *testing.T, n int32) {
	poll.Until(t, live.Patience, "the SSO gets a refresh", func() bool { return s.refreshes.Load() >= n })
}

func (p *replica) awaitRechecks(t *testing.T, result string, n int) {
	t.Helper()
	want := fmt.Sprintf("cpctl_provider_rechecks_total{upstream=\"corp\",result=%q} %d\n", result, n)
	poll.Until(t, live.Patience, want, func() bool { return strings.Contains(newUser(t, p).get("http://"+p.monitor+"/metrics").text, want) })
}

func TestRecheckBacksOffOnlyWhileTheSSOHangs(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1m")
	var ana, ana2, ben, eve holdings
	for h, login := range map[*holdings]ssoLogin{&ana: person("ana"), &ana2: person("ana"), &ben: person("ben"), &eve: person("eve")} {
		h.user = newUser(t, w.p)
		w.after(t, -2*time.Minute, h.user, func(*testing.T) { h.tokens = h.logIn(w.sso, login) })
	}

	w.sso.change(func(l *ssoLogin) { l.status = http.StatusInternalServerError })
	eve.refreshHeld().want(http.StatusOK)
	w.p.wantLog(t, "a recheck failed", "subject=corp|eve", "status 500")

	release := w.sso.hang(t, "ana", inGroups("sre"))
	ana.refreshHeld().want(http.StatusOK)
	ana2.refreshHeld().want(http.StatusOK)
	w.sso.awaitRefreshes(t, 3)
	ben.refreshHeld().want(http.StatusOK)
	w.p.awaitRechecks(t, "skipped", 1)
	w.p.wantLog(t, "a recheck had no result in time", "subject=corp|ben")

	// The tenant now uses another upstream, which has the same settings.
	w.cpctl("tenant", "update", "acme", "--set", "login.upstream=other", "--wait")
	sam, login := holdings{user: newUser(t, w.p)}, person("sam")
	w.after(t, -2*time.Minute, sam.user, func(*testing.T) { sam.tokens = sam.logIn(w.sso, login) })
	payload(t, sam.refreshHeld().want(http.StatusOK).field("access_token")).want(http.StatusOK, "sre")
	w.cpctl("tenant", "update", "acme", "--set", "login.upstream=corp", "--wait")

	// The late response has the only valid refresh token.
	release()
	w.p.awaitRechecks(t, "ok", 2)
	w.sso.change(inGroups("finance"))
	w.after(t, 2*time.Minute, ana.user, func(t *testing.T) {
		payload(t, ana.refreshHeld().want(http.StatusOK).field("access_token")).want(http.StatusOK, "finance")
	})
}

func TestRecheckSavesTheTokenAfterTheCallerAndTheProviderHaveLeft(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1m")
	p := startReplica(t, append(w.newMirror(), w.redisFlags(w.redis.URL+"?")...)...)
	h, login := holdings{user: newUser(t, p)}, person("ana")
	w.after(t, -2*time.Minute, h.user, func(*testing.T) { h.tokens = h.logIn(w.sso, login) })

	release := w.sso.hang(t, "ana", inGroups())
	ctx, cancel := context.WithCancel(t.Context())
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, issuer+"/oauth/token",
		strings.NewReader("grant_type=refresh_token&client_id=app&refresh_token="+h.tokens.field("refresh_token")))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	go p.RoundTrip(request)
	w.sso.awaitRefreshes(t, 1)
	cancel()
	p.wantLog(t, "context canceled")
	must(t, p.Cmd.Process.Signal(syscall.SIGTERM))
	poll.Until(t, live.Patience, "the provider stops listening", func() bool {
		response, err := http.Get(p.url)
		return err != nil || response.Body.Close() != nil
	})
	release()
	must(t, p.Wait())

	w.sso.change(inGroups("sre"))
	w.after(t, 2*time.Minute, h.user, func(t *testing.T) {
		payload(t, h.refreshHeld().want(http.StatusOK).field("access_token")).want(http.StatusOK, "sre")
	})
}

// dropRecheckLock deletes the only lock in Redis, as its expiry or a failover would.
func (w recheckWorld) dropRecheckLock(t *testing.T) {
	t.Helper()
	client := w.redis.Client(t)
	locks := client.Keys(t.Context(), "cpctl:recheck:*").Val()
	if len(locks) != 1 {
		t.Fatalf("the locks are %q", locks)
	}
	if ttl := client.TTL(t.Context(), locks[0]).Val(); ttl <= 0 || ttl > time.Minute {
		t.Errorf("the lock expires in %s", ttl)
	}
	must(t, client.Del(t.Context(), locks[0]).Err())
}

// slowClaim is a claim that calls a function while the SSO writes its response.
type slowClaim func()

func (wait slowClaim) MarshalJSON() ([]byte, error) { wait(); return []byte("null"), nil }

// A replica stalls between saving the rotated token and saving the claims.
func TestRecheckSurvivesAStalledReplica(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1m")
	flags := append(w.newMirror(), w.redisFlags(w.redis.URL+"?")...)
	logInSilently := func(h *holdings, p *replica) {
		browser := http.Client{Transport: p, Jar: h.Jar, CheckRedirect: h.CheckRedirect}
		go browser.Get(issuer + "/authorize?client_id=app&response_type=code&scope=api&prompt=none&code_challenge_method=S256&code_challenge=" +
			oauth2.S256ChallengeFromVerifier(h.verifier))
	}
	stall := func(t *testing.T, p *replica) (h *holdings, release func()) {
		h = &holdings{user: newUser(t, p)}
		w.after(t, -2*time.Minute, h.user, func(*testing.T) { h.tokens = h.logIn(w.sso, person("ana")) })
		var stalled atomic.Bool
		released, cancel := context.WithCancel(t.Context())
		w.sso.change(func(l *ssoLogin) { l.userinfo["slow"] = slowClaim(func() { stalled.Store(true); <-released.Done() }) })
		logInSilently(h, p)
		poll.Until(t, live.Patience, "the provider asks for userinfo", stalled.Load)
		w.sso.change(inGroups("sre"))
		return h, cancel
	}
	wantRenewed := func(t *testing.T, h *holdings, offset time.Duration) {
		w.after(t, offset, h.user, func(t *testing.T) {
			payload(t, h.refreshHeld().want(http.StatusOK).field("access_token")).want(http.StatusOK, "sre")
		})
	}

	t.Run("and loses its lock", func(t *testing.T) {
		p := startReplica(t, flags...)
		h, release := stall(t, p)
		w.dropRecheckLock(t)
		wantRenewed(t, h, 2*time.Minute)
		release()
		p.terminate() // it finishes the recheck first
		wantRenewed(t, h, 4*time.Minute)
	})
	t.Run("and is refused after another replica's recheck", func(t *testing.T) {
		p := startReplica(t, flags...)
		h := &holdings{user: newUser(t, p)}
		w.after(t, -2*time.Minute, h.user, func(*testing.T) { h.tokens = h.logIn(w.sso, person("ana")) })
		w.sso.change(inGroups("sre"))
		// Delay the SSO's handling of the first refresh, which then finds that its token was used.
		released, release := context.WithCancel(t.Context())
		var stalled atomic.Bool
		w.sso.beforeRefresh.Store(new(func() { stalled.Store(true); <-released.Done() }))
		logInSilently(h, p)
		poll.Until(t, live.Patience, "the provider sends a refresh", stalled.Load)
		w.sso.beforeRefresh.Store(nil)
		w.dropRecheckLock(t)
		wantRenewed(t, h, 2*time.Minute)
		release()
		p.terminate()
		wantRenewed(t, h, 4*time.Minute)
	})
	t.Run("and dies", func(t *testing.T) {
		p := startReplica(t, flags...)
		h, _ := stall(t, p)
		p.Kill()
		before := w.sso.refreshes.Load()
		w.after(t, 0, h.user, func(*testing.T) { h.refreshHeld().want(http.StatusOK) })
		if w.sso.refreshes.Load() != before {
			t.Error("the SSO had a refresh while the session was locked")
		}
		w.dropRecheckLock(t)
		wantRenewed(t, h, 2*time.Minute)
	})
}

func TestRecheckNeverUndoesARevocation(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1m")
	revoke := func(group string) {
		w.cpctl("session", "revoke", "-t", "acme", "--claim", "groups="+group, "--yes", "--wait-all")
	}
	logIn := func(login ssoLogin) *holdings {
		h := &holdings{user: newUser(t, w.p)}
		w.after(t, -2*time.Minute, h.user, func(*testing.T) { h.tokens = h.logIn(w.sso, login) })
		w.sso.refreshes.Store(0)
		return h
	}
	wantEnded := func(h *holdings) {
		t.Helper()
		w.after(t, 5*time.Minute, h.user, func(*testing.T) { h.authorize("prompt=none").want(http.StatusFound, "error=login_required") })
	}

	// Someone leaves the group after its revocation.
	h := logIn(person("ana", "a"))
	revoke("a")
	w.sso.change(inGroups())
	h.refreshHeld().want(http.StatusBadRequest, "invalid_grant")
	wantEnded(h)

	// Someone joins a group that was revoked before the login, and leaves it again.
	h = logIn(person("ben"))
	w.sso.change(inGroups("a"))
	h.refreshHeld().want(http.StatusBadRequest, "invalid_grant")
	w.sso.change(inGroups())
	wantEnded(h)

	// A session that began in that group is newer than the revocation.
	logIn(person("eve", "a")).refreshHeld().want(http.StatusOK)

	// These happen while the SSO is about to report that the person has left the group.
	for _, meanwhile := range []func(){
		func() { revoke("b") },
		func() {
			client := w.redis.Client(t)
			must(t, client.Del(t.Context(), client.Keys(t.Context(), "cpctl:account:*").Val()...).Err())
		},
	} {
		h = logIn(person("sam", "b"))
		release := w.sso.hang(t, "sam", inGroups())
		response := make(chan page, 1)
		go func() { response <- h.refresh(h.tokens) }()
		w.sso.awaitRefreshes(t, 1)
		meanwhile()
		release()
		(<-response).want(http.StatusBadRequest, "invalid_grant")
		wantEnded(h)
	}
}

func TestRecheckLimitsSessionsWithoutARefreshToken(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "5m")
	for fields, lifetime := range map[string]time.Duration{"": 12 * time.Hour, "recheck: 48h": 48 * time.Hour} {
		w.writeUpstreams("tenants: [acme], " + fields) // without offline_access
		p := w.newReplica(t)
		h := holdings{user: newUser(t, p)}
		h.tokens = h.logIn(w.sso, person("ben"))
		p.wantLog(t, "level=INFO", "cannot be rechecked", "subject=corp|ben", "no refresh token")
		p.awaitRechecks(t, "no_token", 1)
		w.after(t, lifetime-time.Hour, h.user, func(*testing.T) { h.refreshHeld().want(http.StatusOK) })
		w.after(t, lifetime, h.user, func(*testing.T) { h.refreshHeld().want(http.StatusBadRequest, "invalid_grant") })
	}
}

// An SSO may accept its refresh token, and send no new ID token (OpenID Connect Core section 12.2).
func TestRecheckLimitsSessionsWhoseClaimsAreNeverRenewed(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "5m")
	withoutIDToken := func(l *ssoLogin) { l.noIDToken = true }
	// logIn starts a session whose group, which login.allow names, is only in the ID token.
	logIn := func(t *testing.T) *holdings {
		login := person("ana")
		login.idToken["groups"], login.idToken["iat"], login.userinfo["groups"] = []string{"eng"}, 1000, nil
		login.idToken["exp"] = time.Now().Add(24 * time.Hour).Unix()
		h := &holdings{user: newUser(t, w.p)}
		h.tokens = h.logIn(w.sso, login)
		return h
	}
	refreshAfter := func(t *testing.T, offset time.Duration, h *holdings, response func(*ssoLogin), want int) {
		t.Helper()
		w.sso.change(response)
		w.after(t, offset, h.user, func(*testing.T) { h.refreshHeld().want(want) })
	}
	lastsTwelveHours := func(response func(*ssoLogin)) func(*testing.T) {
		return func(t *testing.T) {
			h := logIn(t)
			w.sso.refreshes.Store(0)
			for _, offset := range []time.Duration{3 * time.Hour, 3*time.Hour + time.Minute, 6 * time.Hour, 11 * time.Hour} {
				refreshAfter(t, offset, h, response, http.StatusOK)
			}
			assert.EqualValues(t, 3, w.sso.refreshes.Load(), "rechecks, of which the second was not due")
			refreshAfter(t, 12*time.Hour, h, response, http.StatusBadRequest)
		}
	}
	renews := func(l *ssoLogin) { l.idToken["iat"] = 2000 }

	t.Run("no ID token", lastsTwelveHours(withoutIDToken))
	t.Run("the login's ID token again", lastsTwelveHours(nil))
	t.Run("an expired ID token", lastsTwelveHours(func(l *ssoLogin) { l.idToken["exp"] = 1 }))
	t.Run("a rejection ends it", func(t *testing.T) {
		h := logIn(t)
		refreshAfter(t, time.Hour, h, withoutIDToken, http.StatusOK)
		refreshAfter(t, 70*time.Minute, h, disabled, http.StatusBadRequest)
	})
	for name, failure := range map[string]func(*ssoLogin){
		"an outage":             func(l *ssoLogin) { l.status = http.StatusBadGateway },
		"a refusal by userinfo": func(l *ssoLogin) { l.noIDToken, l.userinfo["error"] = true, http.StatusUnauthorized },
		"an invalid ID token":   func(l *ssoLogin) { l.idToken["aud"] = "other" },
	} {
		t.Run(name+" gets an hour", func(t *testing.T) {
			h := logIn(t)
			refreshAfter(t, 3*time.Hour, h, withoutIDToken, http.StatusOK)
			refreshAfter(t, 3*time.Hour+10*time.Minute, h, failure, http.StatusOK)
			refreshAfter(t, 4*time.Hour+11*time.Minute, h, failure, http.StatusServiceUnavailable)
			refreshAfter(t, 5*time.Hour, h, withoutIDToken, http.StatusOK)
		})
	}
	t.Run("a renewal lifts the limit, and must then be repeated", func(t *testing.T) {
		h := logIn(t)
		refreshAfter(t, time.Hour, h, withoutIDToken, http.StatusOK)
		refreshAfter(t, 2*time.Hour, h, renews, http.StatusOK)
		refreshAfter(t, 4*time.Hour, h, withoutIDToken, http.StatusServiceUnavailable)
		w.sso.change(func(l *ssoLogin) { l.idToken["iat"] = 3000 })
		w.after(t, 13*time.Hour, h.user, func(*testing.T) { h.authorize("prompt=none").want(http.StatusFound, "code=") })
	})
	t.Run("without userinfo", func(t *testing.T) {
		w.writeRecheck("5m, userinfo: false")
		w.p = w.newReplica(t)
		lastsTwelveHours(withoutIDToken)(t)
	})
}

func TestAuthorizationParametersExtendThoseOfTheLogin(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.writeUpstreams("tenants: [acme], authorization_parameters: {access_type: offline, prompt: consent, login_hint: default}")
	u := newUser(t, startReplica(t, w.newMirror()...))
	u.authorize("").want(http.StatusSeeOther, "access_type=offline", "prompt=consent&", "login_hint=default")
	u.authorize("prompt=login&login_hint=ana").want(http.StatusSeeOther, "prompt=consent+login&", "login_hint=ana")
}
