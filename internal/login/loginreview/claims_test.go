package loginreview

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

var pastedAddresses = []string{
	"Ana Lopez <ana@acme.example>", `"Lopez, Ana" <ana@acme.example>`, "ana@acme.example (Ana)", "ana@acme.example,", "ana@acme.example;",
	"ana@acme.example.", "mailto:ana@acme.example?subject=Hi", "[ana@acme.example](mailto:ana@acme.example)", "`ana@acme.example`", "'ana@acme.example'",
	"“ana@acme.example”", "‘ana@acme.example’", "\ufeffana@acme.example", "ana\u200b@acme.example", "ana@acme.example\u00a0",
	"[ana@acme.example]", "Ana[ana@acme.example]", "(Ana)ana@acme.example", "ana@acme.example(Ana)", "SMTP:ana@acme.example",
}

func TestCheckRevocationShowsTheCorrectedCommand(t *testing.T) {
	check := func(claims loginrules.Rule, hint string) {
		t.Helper()
		refusal, _ := errors.AsType[*store.Error](CheckRevocation("acme", claims))
		if assert.NotNil(t, refusal, "%q", claims) {
			assert.Equal(t, store.CodeInvalid, refusal.Code, "%q", claims)
			assert.Equal(t, hint, refusal.Hint, "%q", claims)
		}
	}
	const command = "cpctl session revoke -t acme --claim email="
	for _, value := range pastedAddresses {
		check(loginrules.Rule{"email": value}, command+"ana@acme.example")
	}
	check(loginrules.Rule{"Email": "ana@acme.example", "groups": "eng"}, command+"ana@acme.example --claim groups=eng")
	check(loginrules.Rule{"\ufeffemail": "ana@acme.example"}, command+"ana@acme.example")
	check(loginrules.Rule{"email": "ana@acme.example,ben@acme.example"}, command+"ana@acme.example\n"+command+"ben@acme.example")
	for _, value := range []string{"Ana Lopez", "jdoe,", "'jdoe'", "<jdoe>", "jdoe\u200b", "ci[bot]@acme.example.", "<ci[bot]@acme.example>"} {
		check(loginrules.Rule{"email": value}, "pass one address, such as email=ana@acme.example, or use the claim sub")
	}
}

func TestCheckRevocationAcceptsAddressesAndFreeText(t *testing.T) {
	for _, c := range []struct {
		name, value string
		warns       bool
	}{
		{"email", "Ana.O'Neil+x@acme.example", false}, {"email", "josé@bücher.example", false}, {"email", "ana_x.example#EXT#@acme.example", false},
		{"groups", "cn=eng,dc=acme", false}, {"name", "Ana Lopez", false},
		{"email", "jdoe", true}, {"email", `ACME\jdoe`, true}, {"email", "ci[bot]@acme.example", true}, {"email", "41+ci[bot]@acme.example", true},
		{"groups", "eng,sre", true}, {"Groups", "eng", true}, {"sub", "ana\u200b", true}, {"upn", "Ana <ana@acme.example>", true},
	} {
		claims := loginrules.Rule{c.name: c.value}
		if err := CheckRevocation("acme", claims); err != nil || (Mismatch(new(store.Login), claims) != "") != c.warns {
			t.Errorf("%q: got %v and the warning %q", claims, err, Mismatch(new(store.Login), claims))
		}
	}
}

// A corrected command is never refused again.
func FuzzAddressesIn(f *testing.F) {
	for _, text := range pastedAddresses {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, address := range addressesIn(text) {
			if again := addressesIn(address); !slices.Equal(again, []string{address}) {
				t.Errorf("%q has the address %q, which has %q", text, address, again)
			}
		}
	})
}
