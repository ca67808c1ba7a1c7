package listing

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

func selects(t *testing.T, selector string, doc json.RawMessage) bool {
	t.Helper()
	terms, err := ParseSelector(selector)
	if err != nil {
		t.Fatalf("ParseSelector(%q): %v", selector, err)
	}
	var conditions []Condition
	for _, term := range terms {
		column, found := layout.Find(term.Name)
		condition, err := layout.Condition(column, term)
		if !found || err != nil {
			t.Fatalf("%q: found = %t, err = %v", selector, found, err)
		}
		conditions = append(conditions, condition)
	}
	matches, err := Matches(conditions, doc, func(store.Time) string { return "3d" })
	if err != nil {
		t.Fatal(err)
	}
	return matches
}

func TestSelectorMatchesColumnsAndFields(t *testing.T) {
	doc := json.RawMessage(`{"client_id": "web", "client_name": "yes", "description": "a,b=c*\\", "enabled": true, "revision": 7,
		"scopes": ["openid", "billing:write"], "audience": [], "access_token_ttl": "1h", "created_at": "2026-01-02T03:04:05Z",
		"labels": {"example.org/team": "shop", "plan": "free"}, "settings": {"beta": false}, "secrets": [{"id": "s1"}]}`)
	for selector, want := range map[string]bool{
		"id=web": true, "id==web": true, "id!=web": false, "id=we": false, "id=WEB": false, "upper=WEB": true,
		"id = web, revision=7": true, "id=web,revision=8": false,
		`description=a\,b\=c\*\\`: true, `id=\*`: false, "id=we*eb": false,

		// Lists and objects.
		"scopes=billing:write": true, "scopes=billing:*": true, "scopes=open*write": false, "SCOPES=2": true,
		"scopes!=openid": false, "scopes!=email": true, "secrets=*s1*": true,
		"labels.example.org/team=shop": true, `labels=plan\=free`: true,

		// Missing values.
		"audience=": true, "audience=*": false, "audience!=x": true, "scopes=": false, "contacts=": true,
		"labels.tier=": true, "labels.tier=*": true, "labels.tier!=": false, "labels.plan!=": true, "workload.issuer=": true,

		"scopes": true, "!scopes": false, "audience": false, "!audience": true, "labels.plan, !labels.tier": true, "registered": false,

		// Other spellings.
		"enabled=true": true, "enabled=Yes": true, "enabled=no": false, "client_name=true": false,
		"registered=false": true, "registered=no": true, "registered=": true, "registered=true": false,
		"settings.beta=no": true, "settings.beta=false": true,
		"access_token_ttl=60m": true, "access_token_ttl=3600": true, "access_token_ttl=1m": false,
		"age=3d": true, "created_at=2026-01-*": true,
	} {
		if got := selects(t, selector, doc); got != want {
			t.Errorf("%s matches = %t, want %t", selector, got, want)
		}
	}
}

func TestSelectorRejectsInvalidSyntax(t *testing.T) {
	for _, selector := range []string{"", " ", ",", "!", "!!id", "id!", "labels.n>1", "id=a,", "id=a=b", "id===a", "id!==a", `id=a\`, `id=\a`, "id in (a)"} {
		if terms, err := ParseSelector(selector); err == nil {
			t.Errorf("ParseSelector(%q) = %+v, want an error", selector, terms)
		}
	}
}

var escaper = strings.NewReplacer(`\`, `\\`, `,`, `\,`, `=`, `\=`, `*`, `\*`)

func TestSelectorAgreesWithRegexp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(longest int) (s string) {
		letters := []rune(`aaaaaaé\,=*!`)
		for range random.IntN(longest + 1) {
			s += string(letters[random.IntN(len(letters))])
		}
		return s
	}
	for range 2000 {
		var escaped, quoted []string
		for range 1 + random.IntN(4) {
			literal := word(2)
			escaped, quoted = append(escaped, escaper.Replace(literal)), append(quoted, regexp.QuoteMeta(literal))
		}
		id, value := word(5), strings.Join(escaped, "*")
		doc, _ := json.Marshal(map[string]string{"client_id": id})
		want := regexp.MustCompile("^" + strings.Join(quoted, ".*") + "$").MatchString(id)
		if equal, unequal := selects(t, "id="+value, doc), selects(t, "id!="+value, doc); equal != want || unequal == want {
			t.Fatalf("%q against %s: = is %t and != is %t, want %t and %t", id, value, equal, unequal, want, !want)
		}
	}
}

func FuzzSelector(f *testing.F) {
	for _, seed := range []string{"a=b,c!=*d", "a,!b", `a==\,\`, "=", "\xff!="} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		terms, _ := ParseSelector(s)
		for _, term := range terms {
			if !term.pattern.matches(strings.Join(term.pattern, "x")) {
				t.Errorf("%q does not match with its wildcards filled in", term.pattern)
			}
		}
		terms, err := ParseSelector("id=" + escaper.Replace(s))
		require.NoError(t, err, "the escaped value %q", s)
		require.Len(t, terms, 1, "the escaped value %q", s)
		require.Len(t, terms[0].pattern, 1, "the escaped value %q", s)
		assert.Equal(t, strings.TrimSpace(s), terms[0].pattern[0])
	})
}

func TestSelectorDoubtsEmptyAndImpossibleValues(t *testing.T) {
	for selector, want := range map[string]string{
		"labels.pr=":                      "write '!labels.pr'",
		"labels.pr!=":                     "write labels.pr to",
		"labels.pr=*":                     "also matches a missing value",
		"grant_types!=client-credentials": "its values are authorization_code,",
		"grant_types=x*":                  `is never "x*"`,
		"id!=client/acme/web":             "it must be 1 to 80 letters",
		`tenant!="acme"`:                  "it must be 1 to 63 lowercase",

		"labels.pr": "", "!labels.pr": "", "scopes=*": "", "grant_types!=client_*": "", "id=web*": "", "upper=A/B": "", "SCOPES=0": "",
		"access_token_ttl=1h": "", "allowed_cors_origins=capacitor://localhost": "", "redirect_uris=https://a.example/cb": "",
	} {
		terms, err := ParseSelector(selector)
		if err != nil {
			t.Fatal(err)
		}
		column, _ := layout.Find(terms[0].Name)
		condition, err := layout.Condition(column, terms[0])
		got := layout.Doubt(condition)
		assert.NoError(t, err, selector)
		if want == "" {
			assert.Empty(t, got, "Doubt(%s)", selector)
		} else {
			assert.Contains(t, got, want, "Doubt(%s)", selector)
		}
	}
}
