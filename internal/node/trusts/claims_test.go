package trusts

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

func TestWrongClaimsAndUnverifiedEmailAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, err := claims.Parse([]byte(`{"groups": ["dev", "ops"], "a.b": "flat", "a": {"b": "nested"}, "email": "ana@example.com", "email_verified": false}`))
		check(t, err)
		for condition, want := range map[string]bool{
			"groups=ops": true, "groups=op": false, "missing=a": false, "a.b=flat": false, "a/b=nested": true, "email=ana@example.com": false,
		} {
			name, value, _ := strings.Cut(condition, "=")
			if reason := mismatch(all, mutation.Claim{Name: name, Value: value}); (reason == "") != want {
				t.Errorf("%s: got %q, want a match: %v", condition, reason, want)
			}
		}
	})
}

func TestLoginSubjectIdentifiesTheRealCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for payload, want := range map[string]string{
			`{"sub": "repo:acme/shop:ref:refs/heads/main", "repository": "acme/shop", "run_id": "42"}`: "acme/shop run 42",
			`{"sub": "project_path:acme/shop", "project_path": "acme/shop", "job_id": 7}`:              "acme/shop job 7",
			`{"sub": "system:serviceaccount:shop:login"}`:                                              "system:serviceaccount:shop:login",
			`{"sub": "u1", "email": "ana@example.com"}`:                                                "ana@example.com",
			`{"sub": "u1", "email": "ana@example.com", "email_verified": "false"}`:                     "u1",
			`{"sub": "u1", "email": "ana@example.com", "email_verified": "False"}`:                     "u1",
			`{"sub": "u1", "email": "ana@example.com", "email_verified": 0}`:                           "u1",
			`{"sub": "u1", "email": "ana@example.com", "email_verified": "true"}`:                      "ana@example.com",
			`{"sub": "\u001b[2Jana\n"}`:                                                                "?[2Jana?",
			`{}`:                                                                                       "unknown",
		} {
			all, err := claims.Parse([]byte(payload))
			check(t, err)
			if got := subjectOf(all); got != want {
				t.Errorf("%s: got %q, want %q", payload, got, want)
			}
		}

		long := strings.Repeat("é", 100)
		if a, b := subjectOf(claims.Set{"sub": long + "a" + long}), subjectOf(claims.Set{"sub": long + "b" + long}); a == b {
			t.Errorf("two callers have the subject %q", a)
		}
	})
}

// FuzzClaims checks that any signed claims yield a certificate that identifies the
// caller, and an actor name that fits in a log entry.
func FuzzClaims(f *testing.F) {
	f.Add(`{"sub": "a/b@c (d)", "x": {"y.z": [1]}}`, "x.y.z")
	f.Add(`{"email": "`+strings.Repeat("日本", 200)+`"}`, "..//")
	f.Add(`{"sub": "-", "": {"": ""}}`, ".")
	ca, err := pki.NewAuthority("c1", time.Now())
	if err != nil {
		f.Fatal(err)
	}
	csr, _, err := pki.NewCSR("test")
	if err != nil {
		f.Fatal(err)
	}

	f.Fuzz(func(t *testing.T, payload, name string) {
		all, err := claims.Parse([]byte(payload))
		if err != nil {
			return
		}
		mismatch(all, mutation.Claim{Name: name, Value: "1"})

		want := identity(&mutation.Trust{ID: "00112233445566ff", Name: strings.Repeat("n", 64), Role: "operator", Tenant: strings.Repeat("t", 63)}, subjectOf(all))
		want.ClusterID, want.Generation = "c1", 1
		cert, serial, err := ca.Sign(csr, want, time.Minute, time.Now())
		check(t, err)
		want.Serial = serial
		got, err := pki.Credentials{CertPEM: cert}.Identity()
		require.NoError(t, err)
		assert.Equal(t, want, got)
		assert.LessOrEqual(t, len(got.String()), 256, "length of %s", got)
		_, subject := access.CutSubject(got.String())
		assert.Equal(t, want.Subject, subject)
	})
}
