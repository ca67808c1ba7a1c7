package fields

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

// onlyTheServer lists the validation rules that the schemas cannot express. Each is
// matched by the field path and message of the server's error.
var onlyTheServer = []struct {
	rule          string
	path, message *regexp.Regexp
}{
	{"a host that browsers read as a number", nil, regexp.MustCompile(`is not a valid domain name or IP address|is not an IPv6 address`)},
	{"a host name that browsers read as a number", regexp.MustCompile(`^client_metadata_hosts`), regexp.MustCompile(`^must be a lowercase host name`)},
	{"a port above 65535", nil, regexp.MustCompile(`port between 1 and 65535|is not a valid URI`)},
	{"a public scheme in capitals", regexp.MustCompile(`redirect_uris\[`), regexp.MustCompile(`application-specific scheme`)},
	{"a duration of more than a hundred years", nil, regexp.MustCompile(`out of range`)},
	{"how the durations of a tenant agree", regexp.MustCompile(`_policy\.`), regexp.MustCompile(`; (use \S+ or (less|more)|try \S+)$`)},
	{"a scope that depends on itself", regexp.MustCompile(`^depends_on`), regexp.MustCompile(`depend on itself`)},
	{"default scopes are among the scopes", regexp.MustCompile(`^default_scopes`), regexp.MustCompile(`not one of the client's scopes`)},
	{"pairwise subjects of several hosts", regexp.MustCompile(`^sector_identifier_uri$`), regexp.MustCompile(`^is required when`)},
	{"the keys of a client", regexp.MustCompile(`^jwks`), nil},
	{"the names of secrets in settings", regexp.MustCompile(`^settings`), nil},
	{"texts in further languages", regexp.MustCompile(`^localized`), nil},
	{"an IP address", regexp.MustCompile(`^tls_client_auth_san_ip$`), nil},
	{"the longest session", regexp.MustCompile(`^login.max_session$`), regexp.MustCompile(`^must be between`)},
	{"required fields that are null or empty", regexp.MustCompile(`^(login|workload)\.`), regexp.MustCompile(`^(is required|needs at least one)`)},
	{"the target of a restriction", regexp.MustCompile(`^login.restrict\[\d+\](\.client|\.scope|\.resource)?$`), nil},
	{"what was made by the server stays as it is", regexp.MustCompile(`^(system|uid)$`), nil},
}

// validator validates a document against both the JSON schema of its kind and the
// server's rules.
type validator struct {
	kind   string
	schema *jsonschema.Schema
}

func newValidator(t *testing.T, kind string) validator {
	t.Helper()
	text, err := json.Marshal(Schema(kind))
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	url := "file:///" + kind + ".json" // a relative URL would include the working directory, unescaped
	c := jsonschema.NewCompiler()
	if err := c.AddResource(url, parsed); err != nil {
		t.Fatal(err)
	}
	schema, err := c.Compile(url)
	if err != nil {
		t.Fatal(err)
	}
	return validator{kind, schema}
}

// complete validates a new document with the server's rules.
func (j validator) complete(doc []byte) error {
	var err error
	switch j.kind {
	case "tenant":
		_, err = store.CompleteTenant(nil, doc)
	case "client":
		_, err = store.CompleteClient(nil, "acme", "web", doc)
	case "scope":
		_, err = store.CompleteScope(nil, "acme", "orders:read", doc)
	}
	return err
}

// compare reports a document on which the schema and the server disagree. It returns whether
// the server accepts the document.
func (j validator) compare(t *testing.T, doc object) bool {
	t.Helper()
	b, err := json.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}

	refused := j.complete(b)
	invalid := j.schema.Validate(parsed)
	switch {
	case refused == nil && invalid != nil:
		t.Errorf("%s %.300s\nis accepted, and the schema says: %v", j.kind, b, invalid)
	case refused != nil && invalid == nil:
		var typed *store.Error
		if !errors.As(refused, &typed) {
			t.Fatalf("refused with %v (%T), want a *store.Error", refused, refused)
		}
		if f := slices.IndexFunc(typed.Fields, isForSchemas); f >= 0 {
			t.Errorf("%s %.300s\nis valid by the schema, and refused: %v", j.kind, b, typed.Fields[f])
		}
	}
	return refused == nil
}

// isForSchemas reports whether the schema must also detect the error f.
func isForSchemas(f store.Field) bool {
	for _, rule := range onlyTheServer {
		if (rule.path == nil || rule.path.MatchString(f.Path)) && (rule.message == nil || rule.message.MatchString(f.Message)) {
			return false
		}
	}
	return true
}

// clearsNothing reports whether value is a map that sets an invalid key to null. The server
// accepts that as a deletion, but a schema cannot without allowing every key.
func clearsNothing(f Field, value any) bool {
	keys, isMap := value.(object)
	return isMap && (f.Path == "localized" || f.Path == "login") && keys["a"] == nil
}

// written maps each kind that users can write to a minimal valid document.
var written = map[string]object{
	"tenant": {"slug": "acme"},
	"client": {"redirect_uris": []any{"https://app.example/cb"}},
	"scope":  {},
}

// withRequired adds to doc the other fields that f requires, if f is inside the "login" or
// "workload" object.
func withRequired(doc object, f Field) object {
	switch {
	case f.IsBelow("login"):
		return with(doc, "login", object{"upstream": "corp", "allow": []any{object{"groups": "eng"}}})
	case f.IsBelow("workload"):
		return object{"jwks_uri": "https://ci.example/jwks", "workload": object{"issuer": "https://ci.example", "subject": "job"}}
	}
	return doc
}

// samples are values that exercise the validation rules.
var samples = []any{
	"", "a", "web", "native", "en", "pt-BR", "openid", "a b", " a", "a\nb", "a\u202eb", "A-Z", "-a", "global", "sub", "tier", "x:y/z.w", "ü",
	"https://a.example", "https://a.example/", "https://a.example/cb?x=1", "https://a.example/cb#f", "https://a.example:8443/cb", "https://a.example:443",
	"https://A.example", "https://u@a.example/", "https://*.a.example/cb", "https://a.example/%zz", "https://a.example/%41", "https:/a", "https://", "HTTPS://a.example",
	"http://a.example/cb", "http://localhost:3000", "http://127.0.0.1/cb", "http://[::1]:8080/cb", "http://localhost.example", "https://[2001:db8::1]/cb", "https://127.1/",
	"https://a.example:99999/", "com.example.app:/cb", "com.example.app://cb", "com.example.app:cb", "localhost:3000/cb", "com.example.app:%zz", "com.example.app://", "myapp://cb", "MyApp:/cb", "javascript:/x", "JavaScript:/x", "data:/x", "ftp://a.example/",
	"0", "0s", "15m", "1h30m", "30d", "2w", "1.5h", "-5m", "+900", "soon", "1.5d", "900", "1000000h", "10.0.0.1", "client_name#ja",
	nil, true, false, 0, 1, 900, -1, 10_000_001, 1.5, []any{}, object{}, []any{nil}, object{"a": "b"}, object{"a b": "c"}, object{"a": nil}, object{"a": 1},
}

// Every field is set to every sample value, both directly and as a list element.
func TestSchemasAgreeWithTheServerOnEachField(t *testing.T) {
	for kind, least := range written {
		j := newValidator(t, kind)
		if !j.compare(t, least) {
			t.Errorf("the least %s is refused", kind)
		}

		accepted := 0
		for _, f := range Of(kind) {
			if f.ServerSet && strings.Contains(f.Path, ".") || f.Path == "tenant" || f.Path == "client_id" || f.Path == "name" {
				continue // the server takes these names from the request
			}
			values := slices.Clone(samples)
			for _, v := range f.Values {
				values = append(values, v)
			}
			for _, v := range values {
				if clearsNothing(f, v) {
					continue
				}
				for _, value := range []any{v, []any{v}, []any{v, v}} {
					if j.compare(t, with(withRequired(least, f), f.Path, value)) {
						accepted++
					}
				}
			}
		}
		if accepted < 200 {
			t.Errorf("%s: only %d documents were accepted: the samples are inadequate", kind, accepted)
		}
	}
}

// The schema and the server both accept a value at the limit, and both reject one just
// above it.
func TestSchemasHaveTheLimitsOfTheServer(t *testing.T) {
	item := map[string]func(int) any{
		"contacts": func(i int) any { return fmt.Sprint("a", i) }, "audience": func(i int) any { return fmt.Sprint("a", i) },
		"resources":      func(i int) any { return object{"uri": fmt.Sprint("urn:a", i)} },
		"login.restrict": func(i int) any { return object{"scope": fmt.Sprint("a", i), "allow": []any{}} },
		"default":        func(i int) any { return fmt.Sprintf("https://a%d.example", i) },
	}
	for kind, least := range written {
		j := newValidator(t, kind)
		tried := 0
		for _, f := range Of(kind) {
			if f.ServerSet || f.Path == "localized" || f.IsBelow("login.restrict") { // the function with cannot build list items
				continue
			}
			least := withRequired(least, f)

			// 1. String length.
			if f.Length > 0 && f.Form == nil && f.Type == store.TypeString && f.Path != "tls_client_auth_san_ip" {
				tried++
				if !j.compare(t, with(least, f.Path, strings.Repeat("ü", f.Length))) || j.compare(t, with(least, f.Path, strings.Repeat("ü", f.Length+1))) {
					t.Errorf("%s does not have at most %d characters", f.Name(), f.Length)
				}
			}

			// 2. Number of list items or map keys.
			if f.Items > 0 && f.Values == nil {
				tried++
				make1 := item[f.Path]
				switch {
				case make1 != nil:
				case f.List && f.Type == store.TypeMap:
					make1 = func(i int) any { return object{"sub": fmt.Sprint(i)} }
				case f.Form != nil && !strings.Contains(f.Form.Name, "uri") && f.Form.Name != "origin", f.Type == store.TypeMap:
					make1 = func(i int) any { return fmt.Sprint("a", i) }
				default:
					make1 = item["default"]
				}

				many := func(n int) any {
					list, keys := []any{}, object{}
					for i := range n {
						list = append(list, make1(i))
						keys[fmt.Sprint(make1(i))] = "x"
					}
					if f.Type == store.TypeMap && !f.List {
						return keys
					}
					return list
				}
				if f.Path != "default_scopes" {
					assert.True(t, j.compare(t, with(least, f.Path, many(f.Items))),
						"%s accepts %d items", f.Name(), f.Items)
				}
				assert.False(t, j.compare(t, with(least, f.Path, many(f.Items+1))),
					"%s accepts %d items", f.Name(), f.Items+1)
			}
		}
		if tried < 3 {
			t.Errorf("%s: only %d limits", kind, tried)
		}
	}
}

// Random combinations of fields exercise the rules that involve several fields.
func TestSchemasAgreeWithTheServerOnWholeClients(t *testing.T) {
	j := newValidator(t, "client")
	choices := map[string][]any{
		"grant_types":                {nil, []any{}, []any{"authorization_code"}, []any{"client_credentials"}, []any{"authorization_code", "client_credentials"}, []any{"refresh_token"}},
		"response_types":             {nil, []any{}, []any{"code"}},
		"redirect_uris":              {nil, []any{}, []any{"https://a.example/cb"}, []any{"http://localhost/cb"}, []any{"com.example.app:/cb"}, []any{"https://a.example/cb", "com.example.app:/cb"}},
		"post_logout_redirect_uris":  {nil, []any{"https://a.example/"}, []any{"com.example.app:/out"}},
		"application_type":           {nil, "web", "native"},
		"token_endpoint_auth_method": {nil, "none", "client_secret_basic", "private_key_jwt"},
		"workload":                   {nil, nil, object{"issuer": "https://ci.example", "subject": "job"}},
		"require_pkce":               {nil, true, false},
		"jwks_uri":                   {nil, "", "https://a.example/jwks.json"},
		"jwks":                       {nil, object{"keys": []any{object{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}}}},
		"tls_client_auth_san_dns":    {nil, "", "a.example"},
		"tls_client_auth_subject_dn": {nil, "", "CN=a"},
	}
	names := slices.Sorted(maps.Keys(choices))

	const seed = 7
	random := rand.New(rand.NewPCG(seed, seed))
	accepted := 0
	const documents = 5000
	for range documents {
		doc := object{}
		for _, name := range names {
			if values := choices[name]; random.IntN(2) == 0 {
				doc[name] = values[random.IntN(len(values))]
			}
		}
		if j.compare(t, doc) {
			accepted++
		}
		if t.Failed() {
			return // stop at the first disagreement
		}
	}
	if accepted < documents/50 || accepted > documents*9/10 {
		t.Errorf("%d of %d documents were accepted: one of the two is tried too little", accepted, documents)
	}
}

// The output of get and list must also be valid.
func TestSchemasAcceptCommandOutput(t *testing.T) {
	client, err := store.CompleteClient(nil, "acme", "web", []byte(`{"redirect_uris": ["https://a.example/cb"]}`))
	if err != nil {
		t.Fatal(err)
	}
	client.UID = "0198c2f4-7b1a-7c3d-9a54-3f6f0c1d2e4b"
	client.Secrets = []store.Secret{{ID: "s1", State: "active", Hint: "...abcd", CreatedAt: 1}}
	shown, err := store.View(store.Encode(client))
	if err != nil {
		t.Fatal(err)
	}
	var doc object
	if err := json.Unmarshal(shown, &doc); err != nil {
		t.Fatal(err)
	}
	doc["published"] = true
	if j := newValidator(t, "client"); !j.compare(t, doc) {
		t.Error("it is refused")
	}
}

func TestSchemasAcceptOnlySecretReferences(t *testing.T) {
	j := newValidator(t, "client")
	for secret, valid := range map[string]bool{
		`{"file": "web.secret"}`: true, `{"env": "WEB_SECRET"}`: true, `null`: true,
		`"hunter2"`: false, `{}`: false, `{"env": "WEB SECRET"}`: false, `{"file": "a", "env": "B"}`: false,
	} {
		doc, err := jsonschema.UnmarshalJSON(strings.NewReader(`{"redirect_uris": ["https://a.example/cb"], "client_secret": ` + secret + `}`))
		if err != nil {
			t.Fatal(err)
		}
		if err := j.schema.Validate(doc); (err == nil) != valid {
			t.Errorf("%s: Validate = %v, want valid: %t", secret, err, valid)
		}
	}
}

func TestKeysetsHaveNoSchema(t *testing.T) {
	if Schema("keyset") != nil || Schema("user") != nil {
		t.Error("there is a schema")
	}
}

// with returns a copy of doc with value set at a dotted path.
func with(doc object, path string, value any) object {
	first, rest, deeper := strings.Cut(path, ".")
	doc = maps.Clone(doc)
	if deeper {
		below, _ := doc[first].(object)
		if below == nil {
			below = object{}
		}
		value = with(below, rest, value)
	}
	doc[first] = value
	return doc
}
