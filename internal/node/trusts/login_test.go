package trusts

import (
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/certs"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

var encode = base64.RawURLEncoding.EncodeToString

func TestLoginNamesTheCheckThatFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		trust := w.trust("ci")
		trust.JWKS = string(w.issuer.JWKS())
		w.create(trust)

		at := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		parts := strings.Split(w.jwt(nil), ".")
		withAlg := func(alg string) string { return encode(fmt.Appendf(nil, `{"alg":%q}`, alg)) + "." + parts[1] }
		mac := hmac.New(sha256.New, w.issuer.JWKS()) // the public key as a shared secret
		mac.Write([]byte(withAlg("HS256")))
		otherPayload := strings.Split(w.jwt(nil), ".")[1]

		cases := []struct{ name, jwt, want string }{
			{"wrong audience", w.jwt(map[string]any{"aud": "other"}), "audience"},
			{"no audience", w.jwt(map[string]any{"aud": nil}), "audience"},
			{"audience in another case", w.jwt(map[string]any{"aud": nil, "AUD": "cpctl"}), "format"},
			{"wrong issuer", w.jwt(map[string]any{"iss": w.issuer.URL + "/"}), "issuer"},
			{"wrong claim", w.jwt(map[string]any{"sub": "test2"}), "claim sub"},
			{"missing claim", w.jwt(map[string]any{"sub": nil}), "claim sub"},
			{"alg none", withAlg("none") + ".", "algorithm"},
			{"symmetric algorithm", withAlg("HS256") + "." + encode(mac.Sum(nil)), "algorithm"},
			{"another algorithm than the key's", withAlg("RS256") + "." + parts[2], "key"},
			{"another payload", parts[0] + "." + otherPayload + "." + parts[2], "signature"},
			{"no signature", parts[0] + "." + parts[1] + ".", "signature"},
			{"expired", w.jwt(map[string]any{"exp": at(-time.Second)}), "expiry"},
			{"no expiry", w.jwt(map[string]any{"exp": nil}), "expiry"},
			{"too old", w.jwt(map[string]any{"iat": at(-61 * time.Minute)}), "age"},
			{"no age", w.jwt(map[string]any{"iat": nil}), "age"},
			{"issued in the future", w.jwt(map[string]any{"iat": at(time.Hour)}), "age"},
			{"not valid yet", w.jwt(map[string]any{"nbf": at(time.Hour)}), "age"},
			{"too large", w.jwt(map[string]any{"padding": strings.Repeat("x", 25<<10)}), "format"},
			{"empty", "", "format"},
			{"text", "not.a.jwt", "format"},
		}
		w.issuer.Rotate()
		cases = append(cases, struct{ name, jwt, want string }{"unknown key", w.jwt(nil), "key"})

		index := w.Image().Index
		for _, c := range cases {
			_, err := w.login("ci", c.jwt, w.csr())
			if got := failedCheck(err); got != c.want || err.(*store.Error).Message != `trust "ci" did not accept the JWT` {
				t.Errorf("%s: got %s (%v), want %s", c.name, got, err, c.want)
			}
		}
		if w.Image().Index != index || w.issuer.Requests() != 0 {
			t.Errorf("the rejections caused %d log entries and %d requests", w.Image().Index-index, w.issuer.Requests())
		}
		if _, err := w.login("ci", strings.Join(parts, "."), w.csr()); err != nil {
			t.Errorf("the unchanged JWT: %v", err)
		}
	})
}

func TestLoginChecksClientIDWithoutAzp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		trust := w.trust("staff")
		trust.ClientID = "cpctl"
		w.create(trust)

		for _, claims := range []map[string]any{
			{"aud": "cpctl"},
			{"aud": "cpctl", "client_id": "cpctl"},
			{"aud": "cpctl", "client_id": "wiki", "azp": "cpctl"},
		} {
			_, err := w.login("staff", w.jwt(claims), w.csr())
			check(t, err)
		}
		if _, err := w.login("staff", w.jwt(map[string]any{"aud": "cpctl", "client_id": "wiki"}), w.csr()); failedCheck(err) != "audience" {
			t.Errorf("another client's token: got %v, want a failed audience check", err)
		}
	})
}

func TestLoginAcceptsALargeJWTWithSeveralAudiences(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		trust := w.trust("staff")
		trust.ClientID = "cpctl"
		w.create(trust)

		claims := map[string]any{"aud": []string{"api", "cpctl"}, "azp": "cpctl", "padding": strings.Repeat("x", 23<<10)}
		_, err := w.login("staff", w.jwt(claims), w.csr())
		check(t, err)
		claims["azp"] = "api"
		for _, audience := range []any{claims["aud"], "cpctl"} {
			claims["aud"] = audience
			if _, err := w.login("staff", w.jwt(claims), w.csr()); failedCheck(err) != "audience" {
				t.Errorf("another client's token for %v: %s", audience, failedCheck(err))
			}
		}
	})
}

func TestJWTIsAcceptedForOnlyOneLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.create(w.trust("ci"))
		w.create(w.trust("other"))
		jwt, csr := w.jwt(nil), w.csr()
		first, err := w.login("ci", jwt, csr)
		check(t, err)

		// Alter the JWT without invalidating it: if (r, s) is a valid ECDSA signature,
		// so is (r, n-s), and base64 decoders skip line breaks.
		parts := strings.Split(jwt, ".")
		signature, err := base64.RawURLEncoding.DecodeString(parts[2])
		check(t, err)
		s := new(big.Int).SetBytes(signature[32:])
		s.Sub(elliptic.P256().Params().N, s).FillBytes(signature[32:])

		index := w.Image().Index
		for name, replay := range map[string]string{
			"the same JWT":      jwt,
			"another signature": parts[0] + "." + parts[1] + "." + encode(signature),
			"another encoding":  parts[0] + "." + parts[1] + "\n." + parts[2],
		} {
			if _, err := w.login("ci", replay, w.csr()); failedCheck(err) != "replay" {
				t.Errorf("%s: the failed check is %q, want replay", name, failedCheck(err))
			}
		}
		if _, err := w.login("other", jwt, csr); failedCheck(err) != "replay" {
			t.Errorf("another trust: %s", failedCheck(err))
		}

		w.ClockOffset.Store(int64(time.Minute))
		retry, err := w.login("ci", jwt, csr)
		check(t, err)
		_, firstEnd, _ := first.Term()
		if _, end, err := retry.Term(); err != nil || !end.Equal(firstEnd) {
			t.Errorf("the retry's certificate ends at %s (%v), the first at %s", end, err, firstEnd)
		}
		if w.Image().Index != index {
			t.Error("a replay or a retry was written to the log")
		}
	})
}

func TestJWTWorksOnceUnderConcurrentLogins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		trust := w.create(w.trust("ci"))
		w.actor("ci") // a first login fills the key cache

		jwt := w.jwt(nil)
		var accepted atomic.Int32
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				if _, err := w.login("ci", jwt, w.csr()); err == nil {
					accepted.Add(1)
				}
			})
		}
		wg.Wait()
		if accepted.Load() != 1 {
			t.Errorf("%d logins succeeded", accepted.Load())
		}

		// If both logins pass the leader's check, the applier rejects the second.
		login := verify(t.Context(), w.service.keys, trust, jwt, time.Now()).login
		login.PublicKey = "another"
		if _, err := core.CommitSystemMutation(t.Context(), w, "test", mutation.SysLogin, login); !errors.Is(err, store.ErrDenied) {
			t.Errorf("a second sys.login: %v", err)
		}
	})
}

func TestJWTReplayIsRejectedUnderASlowerClock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		trust := w.create(w.trust("ci"))
		v := verify(t.Context(), w.service.keys, trust, w.jwt(nil), time.Now())
		w.PutRecord(mutation.SysLogin, v.login)
		w.ClockOffset.Store(int64(5*time.Minute + time.Second))
		w.service.ExpireLogins(t.Context())

		w.ClockOffset.Store(int64(5*time.Minute - 10*time.Second))
		v.login.NotAfter = w.Now().Add(store.Duration(time.Hour))
		if _, err := w.service.use(t.Context(), trust, v); w.logins() != 0 || failedCheck(err) != "replay" {
			t.Errorf("%d records, and the replay: %s", w.logins(), failedCheck(err))
		}
	})
}

func TestMirrorLoginIsReusableAndWritesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		trust := w.trust("pods")
		trust.Role, trust.Tenant, trust.Mirror = "mirror", "", &mutation.TrustedMirrors{Tenants: []string{"acme"}}
		w.create(trust)
		w.create(w.trust("ci"))

		index := w.Image().Index
		jwt := w.jwt(map[string]any{"iat": time.Now().Add(-24 * time.Hour).Unix()})
		for range 2 {
			_, err := w.service.Login(t.Context(), cluster.LoginRequest{Trust: "pods", JWT: jwt, CSR: w.csr(), Mirror: true})
			check(t, err)
		}
		for _, req := range []cluster.LoginRequest{{Trust: "pods"}, {Trust: "ci", Mirror: true}} {
			req.JWT, req.CSR = w.jwt(nil), w.csr()
			if _, err := w.service.Login(t.Context(), req); !errors.Is(err, store.ErrDenied) {
				t.Errorf("trust %s for the wrong kind of caller: %v", req.Trust, err)
			}
		}
		if w.Image().Index != index {
			t.Error("a log entry was written")
		}
	})
}

func TestLoginCertIsInvalidOnceItsTrustIsDeleted(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(w *world, trust *mutation.Trust){
		"trust deleted": func(w *world, trust *mutation.Trust) {
			_, err := w.service.DeleteTrust(w.t.Context(), cluster.TrustRef{ID: trust.ID, Name: trust.Name}, root)
			check(w.t, err)
		},
		"tenant replaced": func(w *world, _ *mutation.Trust) {
			w.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
			w.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				trust := w.create(w.trust("ci"))
				by := w.actor("ci")
				check(t, certs.CheckActor(w.Image(), by))

				end(w, trust)
				if _, err := w.login("ci", w.jwt(nil), w.csr()); !errors.Is(err, store.ErrNotFound) {
					t.Errorf("a login: %v", err)
				}
				if _, err := w.service.CreateTrust(t.Context(), *trust, root); !errors.Is(err, store.ErrExists) {
					t.Errorf("a late retry of the creation: %v", err)
				}
				w.create(w.trust("ci"))
				check(t, certs.CheckActor(w.Image(), w.actor("ci")))
				if err := certs.CheckActor(w.Image(), by); !errors.Is(err, store.ErrDenied) {
					t.Errorf("the earlier certificate: %v", err)
				}
			})
		})
	}
}

// The logins skip the cryptography, which would take most of the time and touches no state.
func TestExpiredLoginsLeaveNoState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var trusts []*mutation.Trust
		for i := range 10 {
			trusts = append(trusts, w.create(w.trust(fmt.Sprint("ci", i))))
		}
		documents := func() (all []store.Digest) {
			for doc := range w.Image().Scan("") {
				all = append(all, doc.Sum)
			}
			return all
		}
		before := documents()

		login := func(i int) error {
			trust := trusts[i%len(trusts)]
			expiry := w.Now().Add(store.Duration(time.Duration(1+i/5000) * 10 * time.Minute))
			_, err := w.service.use(t.Context(), trust, &verification{subject: "test",
				login: mutation.Login{Trust: trust.ID, Hash: fmt.Sprintf("%064x", i), ExpiresAt: expiry, NotAfter: expiry}})
			return err
		}
		for i := range 10_000 {
			check(t, login(i))
		}

		for _, step := range []struct {
			after         time.Duration
			left, entries int
		}{{0, 10_000, 0}, {15 * time.Minute, 5000, 1}, {25 * time.Minute, 0, 1}, {time.Hour, 0, 0}} {
			w.ClockOffset.Store(int64(step.after))
			index := w.Image().Index
			for range 3 {
				w.service.nextExpiry = time.Time{}
				w.service.ExpireLogins(t.Context())
			}
			if entries := int(w.Image().Index - index); w.logins() != step.left || entries != step.entries {
				t.Errorf("after %s: %d records and %d log entries, want %d and %d", step.after, w.logins(), entries, step.left, step.entries)
			}
		}
		if !slices.Equal(documents(), before) {
			t.Error("the state differs from the one before the logins")
		}
	})
}

func TestLoginsOfOneTrustAreRateLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		busy := w.create(w.trust("busy"))
		w.create(w.trust("other"))
		w.service.logins.Take(busy.ID, 10*loginRate.AtOnce, time.Now())

		if _, err := w.login("busy", w.jwt(nil), w.csr()); !errors.Is(err, store.ErrUnavailable) || w.logins() != 0 {
			t.Errorf("got %v and %d records", err, w.logins())
		}
		w.actor("other")
	})
}

func TestDryRunLoginExplainsAJWTWithoutConsumingIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.create(w.trust("ci"))
		failures := func(jwt string) (failed []string) {
			result, err := w.service.TestTrust(t.Context(), cluster.TrustTestRequest{Name: "ci", JWT: jwt}, root)
			check(t, err)
			for _, c := range result.Checks {
				if !c.OK {
					failed = append(failed, c.Name+": "+c.Detail)
				}
			}
			if result.Accepted != (failed == nil) {
				t.Errorf("accepted is %v with the failures %q", result.Accepted, failed)
			}
			return failed
		}

		want := []string{`audience: got "x", want "cpctl"`, "expiry: the JWT expired at 1998-07-09T16:00:00Z", `claim sub: got "c", want "test"`}
		jwt := w.jwt(map[string]any{"aud": "x", "exp": 9e8, "sub": "c"})
		if got := failures(jwt); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}

		jwt = w.jwt(nil)
		if got := failures(jwt); got != nil {
			t.Errorf("a valid JWT: %q", got)
		}
		_, err := w.login("ci", jwt, w.csr())
		check(t, err)
		if got := failures(jwt); !slices.Equal(got, []string{"replay: the JWT was already used"}) {
			t.Errorf("a used JWT: %q", got)
		}
	})
}

func TestNonstandardJWKsAreUsedOrReportedAsSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, tt := range []struct {
			change func(key map[string]any)
			want   string
		}{
			{func(key map[string]any) { key["use"] = "jwt-svid" }, ""},
			{func(key map[string]any) {
				for _, name := range []string{"n", "x", "y"} {
					if value, ok := key[name].(string); ok {
						b, _ := base64.RawURLEncoding.DecodeString(value)
						key[name] = base64.StdEncoding.EncodeToString(b)
					}
				}
			}, ""},
			{func(key map[string]any) { key["use"] = "enc" }, `was skipped: its use is "enc"`},
			{func(key map[string]any) { key["kty"] = "AKP" }, "was skipped: it is invalid"},
		} {
			var set struct {
				Keys []map[string]any `json:"keys"`
			}
			check(t, json.Unmarshal(w.issuer.JWKS(), &set))
			other := maps.Clone(set.Keys[0])
			other["kid"] = "other"
			tt.change(set.Keys[0])
			set.Keys = append(set.Keys, other)
			jwks, err := json.Marshal(set)
			check(t, err)

			trust := w.trust("ci")
			trust.JWKS = string(jwks)
			failed := verify(t.Context(), w.service.keys, &trust, w.jwt(nil), time.Now()).failed()
			if tt.want == "" {
				assert.Nil(t, failed, "key %v", set.Keys[0])
			} else if assert.NotNil(t, failed, "key %v, want %q", set.Keys[0], tt.want) {
				assert.Contains(t, failed.Detail, tt.want, "key %v", set.Keys[0])
			}
		}
	})
}
