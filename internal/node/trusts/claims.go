package trusts

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

// caseVariant returns the name of a claim that differs only in case from a standard claim that go-oidc
// decodes, or "". Its JSON decoder ignores case, so such a claim could replace the standard one.
func caseVariant(c claims.Set) string {
	for name := range c {
		for _, standard := range []string{"iss", "aud", "exp", "iat"} {
			if name != standard && strings.EqualFold(name, standard) {
				return name
			}
		}
	}
	return ""
}

// mismatch returns "" if the claims meet a condition, and otherwise the reason. want.Value must not
// be empty.
func mismatch(c claims.Set, want mutation.Claim) string {
	values := c.Lookup(want.Name)
	switch {
	case len(values) == 0:
		return fmt.Sprintf("the JWT lacks this claim, want %q", want.Value)
	case len(values) > 1: // a custom claim must not stand in for the intended one
		return fmt.Sprintf("the name is ambiguous: it matches %d claims of the JWT", len(values))
	case want.Name == "email" && emailUnverified(c):
		return "the issuer has not verified the address"
	case c.Has(want.Name, want.Value):
		return ""
	}

	got, _ := json.Marshal(values[0]) // it was decoded from JSON
	return fmt.Sprintf("got %.120s, want %q", printable(string(got)), want.Value)
}

// emailUnverified reports whether email_verified is present and not true. Some issuers send it as a
// string, and some never send it.
func emailUnverified(c claims.Set) bool {
	_, present := c["email_verified"]
	return present && !strings.EqualFold(c.Text("email_verified"), "true")
}

// subjectOf returns the name of the caller for the audit log and the history. It is a valid
// [pki.Identity.Subject].
func subjectOf(c claims.Set) string {
	name := cmp.Or(c.Text("sub"), "unknown") // for Kubernetes, the service account
	switch {
	case c.Text("repository") != "" && c.Text("run_id") != "": // GitHub Actions
		name = c.Text("repository") + " run " + c.Text("run_id")
	case c.Text("project_path") != "" && c.Text("job_id") != "": // GitLab CI
		name = c.Text("project_path") + " job " + c.Text("job_id")
	case c.Text("email") != "" && !emailUnverified(c):
		name = c.Text("email")
	}

	name = printable(name)
	if len(name) <= pki.MaxSubject {
		return name
	}
	// Keep both ends, which have the owner and the run, and keep different names different.
	sum := sha256.Sum256([]byte(name))
	middle := fmt.Sprintf("...%x...", sum[:4])
	keep := (pki.MaxSubject - len(middle)) / 2
	return strings.ToValidUTF8(name[:keep]+middle+name[len(name)-keep:], "")
}

// printable replaces control characters and other invisible ones.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, s)
}
