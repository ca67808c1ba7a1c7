package trusts

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

// claims is the payload of a JWT. Numbers are of type [json.Number].
type claims map[string]any

// lookup returns every claim that has the given name. A "." or "/" in the name may separate an object
// from one of its fields. Field names can contain these characters too, as in
// "kubernetes.io/namespace", so a name can match more than one claim.
func (c claims) lookup(name string) (values []any) {
	if value, ok := c[name]; ok {
		values = append(values, value)
	}
	for i, r := range name {
		if r != '.' && r != '/' {
			continue
		}
		if nested, ok := c[name[:i]].(map[string]any); ok {
			values = append(values, claims(nested).lookup(name[i+1:])...)
		}
	}
	return values
}

// caseVariant returns the name of a claim that differs only in case from a standard claim that go-oidc
// decodes, or "". Its JSON decoder ignores case, so such a claim could replace the standard one.
func (c claims) caseVariant() string {
	for name := range c {
		for _, standard := range []string{"iss", "aud", "exp", "iat"} {
			if name != standard && strings.EqualFold(name, standard) {
				return name
			}
		}
	}
	return ""
}

// text returns a top-level string, number or boolean as text, and "" for anything else.
func (c claims) text(name string) string { return scalarText(c[name]) }

func scalarText(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case json.Number:
		return value.String()
	case bool:
		return strconv.FormatBool(value)
	}
	return ""
}

// mismatch returns "" if the claims meet a condition, and otherwise the reason. want.Value must not
// be empty.
func (c claims) mismatch(want mutation.Claim) string {
	values := c.lookup(want.Name)
	switch {
	case len(values) == 0:
		return fmt.Sprintf("the JWT lacks this claim, want %q", want.Value)
	case len(values) > 1: // a custom claim must not stand in for the intended one
		return fmt.Sprintf("the name is ambiguous: it matches %d claims of the JWT", len(values))
	case want.Name == "email" && c.emailUnverified():
		return "the issuer has not verified the address"
	}

	value := values[0]
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	if slices.ContainsFunc(items, func(item any) bool { return scalarText(item) == want.Value }) {
		return ""
	}
	got, _ := json.Marshal(value) // it was decoded from JSON
	return fmt.Sprintf("got %.120s, want %q", printable(string(got)), want.Value)
}

// emailUnverified reports whether email_verified is present and not true. Some issuers send it as a
// string, and some never send it.
func (c claims) emailUnverified() bool {
	verified, present := c["email_verified"]
	return present && !strings.EqualFold(scalarText(verified), "true")
}

// subject returns the name of the caller for the audit log and the history. It is a valid
// [pki.Identity.Subject].
func (c claims) subject() string {
	name := cmp.Or(c.text("sub"), "unknown") // for Kubernetes, the service account
	switch {
	case c.text("repository") != "" && c.text("run_id") != "": // GitHub Actions
		name = c.text("repository") + " run " + c.text("run_id")
	case c.text("project_path") != "" && c.text("job_id") != "": // GitLab CI
		name = c.text("project_path") + " job " + c.text("job_id")
	case c.text("email") != "" && !c.emailUnverified():
		name = c.text("email")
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
