package trusts

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

func decodeClaims(text string) (c claims, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	return c, decoder.Decode(&c)
}

func TestClaimsMatchExactlyOrByMembership(t *testing.T) {
	all, err := decodeClaims(`{"env": "production", "id": 9007199254740993, "protected": true, "groups": ["dev", "ops", 7, ["deep"]], "empty": null,
		"kubernetes.io": {"namespace": "shop", "pod": {"name": "web-0"}}, "https://example.com/team": "blue", "a.b": "flat", "a": {"b": "nested"},
		"email": "ana@example.com", "email_verified": false}`)
	check(t, err)
	for condition, want := range map[string]bool{
		"env=production": true, "env=Production": false, "env=prod": false, "env=*": false, "ENV=production": false, "env.x=production": false,
		"id=9007199254740993": true, "id=9007199254740992": false, "protected=true": true, "empty=null": false,
		"groups=ops": true, "groups=7": true, "groups=op": false, "groups=dev,ops": false, "groups=deep": false,
		"kubernetes.io/namespace=shop": true, "kubernetes.io.pod.name=web-0": true, "kubernetes.io/pod/name=web-0": true,
		"kubernetes.io=shop": false, "namespace=shop": false, "https://example.com/team=blue": true,
		"a.b=flat": false, "a.b=nested": false, "a/b=nested": true, "email=ana@example.com": false,
	} {
		name, value, _ := strings.Cut(condition, "=")
		if reason := all.mismatch(mutation.Claim{Name: name, Value: value}); (reason == "") != want {
			t.Errorf("%s: got %q, want a match: %v", condition, reason, want)
		}
	}
}

func TestSubjectNamesTheRealCaller(t *testing.T) {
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
		all, err := decodeClaims(payload)
		check(t, err)
		if got := all.subject(); got != want {
			t.Errorf("%s: got %q, want %q", payload, got, want)
		}
	}

	long := strings.Repeat("é", 100)
	if a, b := (claims{"sub": long + "a" + long}).subject(), (claims{"sub": long + "b" + long}).subject(); a == b {
		t.Errorf("two callers have the subject %q", a)
	}
}

// Whatever an issuer signs, the caller gets a certificate that names it, and an actor that fits into
// a log entry.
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
		all, err := decodeClaims(payload)
		if err != nil {
			return
		}
		all.mismatch(mutation.Claim{Name: name, Value: "1"})

		want := identity(&mutation.Trust{ID: "00112233445566ff", Name: strings.Repeat("n", 64), Role: "operator", Tenant: strings.Repeat("t", 63)}, all.subject())
		want.ClusterID, want.Generation = "c1", 1
		cert, serial, err := ca.Sign(csr, want, time.Minute, time.Now())
		check(t, err)
		want.Serial = serial
		got, err := pki.Credentials{CertPEM: cert}.Identity()
		if _, subject := access.CutSubject(got.String()); err != nil || got != want || len(got.String()) > 256 || subject != want.Subject {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
	})
}
