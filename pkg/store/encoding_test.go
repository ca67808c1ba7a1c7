package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// wantFault checks that err is an *Error with a field error that starts with want. If
// want is empty, err must be nil.
func wantFault(t *testing.T, fact string, err error, want string) {
	t.Helper()
	if want == "" {
		if err != nil {
			t.Errorf("%s: err = %v", fact, err)
		}
		return
	}
	var e *Error
	if !assert.ErrorAs(t, err, &e, "%s: want an invalid %q", fact, want) || !assert.NotNil(t, e, fact) {
		return
	}
	if !assert.Equal(t, CodeInvalid, e.Code, "%s: code of %v", fact, err) {
		return
	}
	for _, f := range e.Fields {
		if strings.HasPrefix(f.Path+": "+f.Message, want) {
			return
		}
	}
	t.Errorf("%s: errors are %q, want one that begins with %q", fact, e.Fields, want)
}

// fieldsOfError returns the field errors of err as "path: message".
func fieldsOfError(err error) []string {
	var e *Error
	if !errors.As(err, &e) {
		return nil
	}
	var out []string
	for _, f := range e.Fields {
		out = append(out, f.Path+": "+f.Message)
	}
	return out
}

func TestDecoderReportsEveryErrorWithItsPath(t *testing.T) {
	patch := `{
		"client_nam": "x", "enabled": "yes", "redirect_uris": ["https://a.example/cb", 7, null], "scopes": {"a": 1},
		"access_token_ttl": "soon", "id_token_ttl": true, "labels": {"a": 1, "a b": "x"}, "client_name": "a\u0007b",
		"secrets": "ignored", "jwks": [], "settings": {"db_password": "x"}, "contacts": ["a", "a"]
	}`
	_, err := CompleteClient(nil, "acme", "web", []byte(patch))
	want := []string{
		`secrets: cannot be set in a manifest; import a secret with --secret-file`,
		`client_nam: unknown field (did you mean "client_name"?)`,
		`enabled: must be true or false`,
		`redirect_uris[1]: must be a string; put it in quotes`,
		`redirect_uris[2]: must not be null`,
		`scopes: must be a list`,
		`access_token_ttl: invalid duration "soon": use a value such as 15m or 30d`,
		`id_token_ttl: must be a duration such as 15m, or a number of seconds`,
		`labels.a: must be a string; put it in quotes`,
		`client_name: must not contain the control character U+0007`,
		`jwks: must be an object`,
		`settings.db_password: looks like a secret and must not be stored in plaintext; use {secret_file: PATH} to encrypt it (if it is not a secret, rename it: names ending in password are reserved for secrets)`,
		`contacts[1]: "a" is listed more than once`,
		`labels["a b"]: key must be 1 to 63 letters, digits, ".", "_", "/" or "-", and start and end with a letter or digit`,
	}
	if got := fieldsOfError(err); !reflect.DeepEqual(got, want) {
		t.Errorf("errors are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestDecoderRejectsMalformedJSON(t *testing.T) {
	deep := func(n int) string {
		return `{"settings": {"a": ` + strings.Repeat("[", n) + strings.Repeat("]", n) + `}}`
	}
	for _, c := range []struct{ fact, patch, want string }{
		{"takes 32 levels", deep(30), ""},
		{"refuses 33 levels", deep(31), ": is nested deeper than 32"},
		{"refuses a hundred thousand levels", deep(60000), ": is nested deeper"},
		{"does not count brackets in strings", `{"display_name": "` + strings.Repeat("[", 100) + `"}`, ""},
		{"refuses what is no JSON", `{"display_name": }`, ": is not valid JSON: invalid character '}'"},
		{"refuses a second value", `{} {}`, ": is not valid JSON: invalid character '{' after"},
		{"refuses a comma too many", `{"contacts": ["a",]}`, ": is not valid JSON"},
		{"refuses a comment", `{} // x`, ": is not valid JSON"},
		{"refuses a byte order mark", "\ufeff{}", ": is not valid JSON"},
		{"refuses a list", `[]`, ": must be a JSON object"},
		{"refuses null", `null`, ": must be a JSON object"},
		{"refuses a string", `"acme"`, ": must be a JSON object"},
		{"takes nothing as no change", ` `, ""},
		{"refuses bad UTF-8", "{\"display_name\": \"\xff\"}", ": is not valid UTF-8"},
		{"refuses half a surrogate", `{"display_name": "\udc00"}`, "display_name: contains a character that could not be decoded"},
		{"takes a whole surrogate pair", `{"display_name": "\ud83d\ude00"}`, ""},
		{"refuses a name given twice", `{"state": "active", "state": "suspended"}`, "state: is specified more than once"},
		{"refuses a name spelt in two ways", `{"state": "active", "st\u0061te": "suspended"}`, "state: is specified more than once"},
		{"refuses a deep name given twice", `{"labels": {"a": "1", "a": "2"}}`, "labels.a: is specified more than once"},
		{"refuses a name given twice in settings", `{"settings": {"a": [{"b": 1, "b": 1}]}}`, "settings.a[0].b: is specified more than once"},
		{"refuses the last of twenty names given twice", `{"labels": {` + numbered(20) + `, "k19": "2"}}`, "labels.k19: is specified more than once"},
		{"refuses the first of twenty names given twice", `{"labels": {` + numbered(20) + `, "k0": "2"}}`, "labels.k0: is specified more than once"},
		{"compares names exactly", `{"State": "active"}`, `State: unknown field (did you mean "state"?)`},
		{"refuses too much", `{"display_name": "` + strings.Repeat("x", 2*MaxDocument) + `"}`, ": is 131"},
		{"refuses what becomes too much", `{"settings": {"a": "` + strings.Repeat("x", MaxDocument-100) + `"}}`, ": is 66"},
		{"refuses a fraction for a number", `{"quotas": {"max_clients": 1.5}}`, "quotas.max_clients: must be an integer"},
		{"refuses an exponent", `{"quotas": {"max_clients": 1e3}}`, "quotas.max_clients: must be an integer"},
		{"refuses a number beyond its width", `{"quotas": {"max_clients": 99999999999999999999}}`, "quotas.max_clients: must be an integer"},
		{"refuses a number as a string", `{"quotas": {"max_clients": "10"}}`, "quotas.max_clients: must be an integer"},
		{"refuses a list for an object", `{"quotas": []}`, "quotas: must be an object"},
		{"refuses an unknown field inside", `{"quotas": {"max_client": 1}}`, `quotas.max_client: unknown field (did you mean "max_clients"?)`},
		{"offers nothing far away", `{"colour": 1}`, "colour: unknown field"},
		{"refuses an endless duration", `{"token_policy": {"id_token_ttl": "` + strings.Repeat("1h", 100) + `"}}`, "token_policy.id_token_ttl: must be a duration"},
		{"refuses a negative duration", `{"token_policy": {"id_token_ttl": -1}}`, "token_policy.id_token_ttl: is out of range"},
		{"refuses a C1 control", `{"display_name": "\u009b2J"}`, "display_name: must not contain the control character U+009B"},
		{"refuses a line break in a title", `{"display_name": "a\nb"}`, "display_name: must be a single line, but contains a newline (U+000A)"},
		{"takes a line break in an annotation", `{"annotations": {"a": "b\n\tc"}}`, ""},
		{"refuses a terminal escape in an annotation", `{"annotations": {"a": "\u001b"}}`, "annotations.a: must not contain the control character U+001B"},
		{"refuses a control in a label", `{"labels": {"a": "\t"}}`, "labels.a: must not contain the control character U+0009"},
		{"refuses a turned direction", `{"display_name": "a\u202eb"}`, "display_name: must not contain the control character U+202E"},
		{"takes other writings", `{"display_name": "Łódź 東京 עברית 👩‍💻"}`, ""},
	} {
		_, err := CompleteTenant(aTenant(), []byte(c.patch))
		wantFault(t, c.fact, err, c.want)
	}
}

// numbered returns n JSON fields named "k0" to "k<n-1>".
func numbered(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `"k%d": "x",`, i)
	}
	return strings.TrimSuffix(b.String(), ",")
}

func aTenant() *Tenant {
	t := defaultTenant()
	t.Slug, t.UID = "acme", sampleUID
	return t
}

func TestFieldErrorsAreCapped(t *testing.T) {
	var b strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&b, `"x%d": 1,`, i)
	}
	_, err := CompleteTenant(aTenant(), []byte("{"+b.String()+`"y": 1}`))
	got := fieldsOfError(err)
	if len(got) != maxFieldErrors+1 || got[maxFieldErrors] != ": too many errors; the rest are not shown" {
		t.Errorf("%d errors, the last %q; want %d and a note", len(got), got[len(got)-1], maxFieldErrors)
	}
	_, err = CompleteTenant(aTenant(), []byte(`{"`+strings.Repeat("é", 20000)+`": 1}`))
	if err == nil || len(err.Error()) > 1000 {
		t.Errorf("a name of 40,000 bytes is answered with %d bytes", len(err.Error()))
	}
}

func TestCloneDocMakesADeepCopy(t *testing.T) {
	c := sampleClient()
	c.Settings["a"] = json.RawMessage(`{"b":1}`)
	before := Encode(c)
	d := cloneDoc(c)
	if !reflect.DeepEqual(c, d) {
		t.Errorf("the clone is %+v, want %+v", d, c)
	}
	d.Scopes[0], d.Secrets[0].Hint, d.Labels["x"], d.JWKS[0], d.Settings["a"][0] = "x", "x", "x", ' ', ' '
	d.Contacts = append(d.Contacts, "x")
	if !bytes.Equal(Encode(c), before) {
		t.Error("a change of the clone shows in the original")
	}
	ks := sampleKeyset(t)
	kc := cloneDoc(ks)
	kc.Keys[0].PrivateKey.Enc = "x"
	if ks.Keys[0].PrivateKey.Enc != "A256GCM" {
		t.Error("a change of the clone's sealed key shows in the original")
	}
	empty := cloneDoc(&Client{})
	assert.NotNil(t, empty.Scopes, "Scopes of an empty client's clone")
	assert.NotNil(t, empty.Labels, "Labels of an empty client's clone")
	assert.NotNil(t, empty.Settings, "Settings of an empty client's clone")
	assert.Nil(t, empty.JWKS, "JWKS of an empty client's clone")
}

func FuzzForm(f *testing.F) {
	for _, s := range []string{`{}`, `{"redirect_uris": ["http://[::1"]}`, `{"jwks": {"keys": [{"kty": "EC", "crv": "P-256"}]}}`, `{"settings": {"a": {"sealed": true}, "sealed": "x", "b": [null, {"c": {}}]}}`,
		`{"labels": {"": ""}, "labels": null}`, `{"access_token_ttl": "1w2d"}`, `{"revision": 1e9, "uid": []}`, `[[[[`, `{"a":"\ud800"}`, "\xff", `{"scopes": null, "grant_types": []}`} {
		f.Add([]byte(s))
	}
	f.Add(mustView(f, Encode(sampleClient())))
	f.Fuzz(func(t *testing.T, patch []byte) {
		current := sampleClient()
		current.Settings["a"] = json.RawMessage(`{"sealed":{"ciphertext":"AAAAAAAAAAAAAAAAAAAAAA","enc":"A256GCM","key_id":"k","nonce":"AAAAAAAAAAAAAAAA"}}`)
		before := Encode(current)
		for _, cur := range []*Client{nil, current} {
			c, err := CompleteClient(cur, "acme", "web", patch)
			if !bytes.Equal(Encode(current), before) {
				t.Fatalf("%q changed the document it was applied to", patch)
			}
			if err != nil {
				var e *Error
				require.ErrorAs(t, err, &e, "patch %q", patch)
				require.NotNil(t, e, "patch %q", patch)
				require.NotEmpty(t, e.Fields, "field errors of %v for the patch %q", err, patch)
				continue
			}
			c.UID, c.Meta = sampleUID, sampleMeta()
			if _, err := DecodeDoc(ClientPath("acme", "web"), Encode(c)); err != nil {
				t.Fatalf("%q completes to what the decoder refuses: %v", patch, err)
			}
			again, err := CompleteClient(c, "acme", "web", mustView(t, Encode(c)))
			if err != nil || !bytes.Equal(Encode(again), Encode(c)) {
				t.Fatalf("%q completes to what changes when it is given back as shown: %v", patch, err)
			}
		}
	})
}
