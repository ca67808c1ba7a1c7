package store

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

const sealedA = `{"sealed":{"ciphertext":"AAAAAAAAAAAAAAAAAAAAAAAA","enc":"A256GCM","key_id":"k","nonce":"AAAAAAAAAAAAAAAA"}}`

var sealedB = strings.Replace(sealedA, `"k"`, `"other"`, 1)

func TestViewHidesOnlySecrets(t *testing.T) {
	for path, doc := range samples(t) {
		b := string(Encode(doc))
		shown := string(mustView(t, []byte(b)))
		for _, secret := range []string{"sha256$", "argon2id", "ciphertext", `"private_key"`, `"nonce"`, `"hash"`} {
			if strings.Contains(shown, secret) {
				t.Errorf("View of %s shows %q:\n%s", path, secret, shown)
			}
		}
		if !strings.HasSuffix(shown, "\n}\n") || !json.Valid([]byte(shown)) {
			t.Errorf("View of %s is not a whole document:\n%s", path, shown)
		}
	}
	got := string(mustView(t, Encode(sampleClient())))
	for _, kept := range []string{`"id": "s2"`, `"hint": "...9fQ2"`, `"state": "retiring"`, `"expires_at": null`} {
		if !strings.Contains(got, kept) {
			t.Errorf("View of a client lacks %s:\n%s", kept, got)
		}
	}
	both := sampleClient() // this client also has secrets in its settings
	both.Settings = map[string]json.RawMessage{"password": json.RawMessage(sealedA)}
	withSettings := string(mustView(t, Encode(both)))
	assert.NotContains(t, withSettings, "hash")
	assert.NotContains(t, withSettings, "ciphertext")
	assert.Contains(t, withSettings, `"hint": "...9fQ2"`)
	registered := sampleClient()
	registered.Registered, registered.RegistrationTokenHash = true, strings.Repeat("0a", 32)
	withToken := string(mustView(t, Encode(registered)))
	assert.NotContains(t, withToken, "0a0a")
	assert.NotContains(t, withToken, "sha256$")
	assert.Contains(t, withToken, `"registered": true`)
	if b := Encode(sampleScope()); string(mustView(t, b)) != string(b) {
		t.Errorf("View of a scope is\n%s\nwant\n%s", mustView(t, b), b)
	}
	tenant := string(mustView(t, Encode(sampleTenant())))
	if want := "\"password\": {\n        \"sealed\": true\n      }"; !strings.Contains(tenant, want) {
		t.Errorf("View of a tenant lacks %s:\n%s", want, tenant)
	}
	if b, err := View([]byte(`{"kind": `)); err == nil {
		t.Errorf("View of no document = %s", b)
	}
}

func TestViewKeepsUserKeysNamedLikeSecretFields(t *testing.T) {
	tenant := sampleTenant()
	tenant.Annotations["hash"], tenant.Annotations["sealed"] = "a", "b"
	tenant.Settings = map[string]json.RawMessage{"hash": json.RawMessage(`"c"`), "keys": json.RawMessage(`[{"hash":"d"}]`)}
	b := Encode(tenant)
	if got := mustView(t, b); string(got) != string(b) {
		t.Errorf("View = %s\nwant %s", got, b)
	}
}

func TestSettingNamesThatSuggestASecretAreRecognized(t *testing.T) {
	for key, want := range map[string]bool{
		"password": true, "secret": true, "dsn": true, "private_key": true, "token": true,
		"clientSecret": true, "client-secret": true, "smtpPassword": true, "SMTPPassword": true, "bindCredential": true, "ldap.bind credentials": true,
		"apiKey": true, "secret_2": true, "requirePasswordReset": false, "secretary": false,
		"smtp_password": true, "db_dsn": true, "signing_private_key": true, "API_TOKEN": true, "Secret": true,
		"passwords": false, "key": false, "public_key": false, "tokens": false, "mytoken": false, "token_url": false, "": false,
	} {
		if got := SecretKey(key); got != want {
			t.Errorf("SecretKey(%q) = %t, want %t", key, got, want)
		}
	}
}

func TestSettingsMerge(t *testing.T) {
	const current = `{"a":{"b":1,"c":{"d":2}},"l":[1,2],"mail":{"host":"x","password":` + sealedA + `},"opaque":` + sealedA + `}`
	for _, c := range []struct{ fact, patch, want string }{
		{"nothing", `{}`, current},
		{"a member inside", `{"a": {"c": {"e": 3}}}`, strings.Replace(current, `"d":2`, `"d":2,"e":3`, 1)},
		{"a member taken away", `{"a": {"c": null}}`, strings.Replace(current, `,"c":{"d":2}`, ``, 1)},
		{"a key taken away", `{"a": null}`, strings.Replace(current, `"a":{"b":1,"c":{"d":2}},`, ``, 1)},
		{"a list as a whole", `{"l": [3]}`, strings.Replace(current, `[1,2]`, `[3]`, 1)},
		{"an object for a number", `{"a": {"b": {"x": null, "y": 1}}}`, strings.Replace(current, `"b":1`, `"b":{"y":1}`, 1)},
		{"a number for an object", `{"a": 7.50}`, strings.Replace(current, `{"b":1,"c":{"d":2}}`, `7.50`, 1)},
		{"nulls inside a list stay", `{"l": [null, {"x": null}]}`, strings.Replace(current, `[1,2]`, `[null,{"x":null}]`, 1)},
		{"a sealed value kept", `{"mail": {"password": {"sealed": true}}}`, current},
		{"a sealed value replaced", `{"mail": {"password": ` + sealedB + `}}`, strings.Replace(current, sealedA, sealedB, 1)},
		{"a sealed value taken away", `{"mail": {"password": null}}`, strings.Replace(current, `,"password":`+sealedA, ``, 1)},
		{"a sealed value is not merged into", `{"opaque": {"x": 1}}`, strings.Replace(current, `"opaque":`+sealedA, `"opaque":{"x":1}`, 1)},
		{"a sealed value for an object", `{"a": ` + sealedB + `}`, strings.Replace(current, `{"b":1,"c":{"d":2}}`, sealedB, 1)},
		{"a new sealed value", `{"z": {"token": ` + sealedB + `}}`, strings.TrimSuffix(current, "}") + `,"z":{"token":` + sealedB + `}}`},
	} {
		tenant := aTenant()
		if err := json.Unmarshal([]byte(current), &tenant.Settings); err != nil {
			t.Fatal(err)
		}
		got, err := CompleteTenant(tenant, []byte(`{"settings": `+c.patch+`}`))
		if err != nil {
			t.Errorf("%s: %v", c.fact, err)
			continue
		}
		var want, have any
		b, _ := json.Marshal(got.Settings)
		if err := json.Unmarshal([]byte(c.want), &want); err != nil {
			t.Fatalf("%s: %v in %s", c.fact, err, c.want)
		}
		_ = json.Unmarshal(b, &have)
		w, _ := json.Marshal(want)
		h, _ := json.Marshal(have)
		if string(w) != string(h) {
			t.Errorf("%s: settings are %s, want %s", c.fact, h, w)
		}
		got.Meta = sampleMeta()
		if _, err := DecodeDoc(TenantPath("acme"), Encode(got)); err != nil {
			t.Errorf("%s: stored as what the decoder refuses: %v", c.fact, err)
		}
	}
}

func TestSettingsRejectInvalidValues(t *testing.T) {
	for _, c := range []struct{ fact, settings, want string }{
		{"a secret in clear", `{"password": "x"}`, "settings.password: looks like a secret"},
		{"a secret in clear, deep down", `{"a": {"b": {"smtp_password": "x"}}}`, "settings.a.b.smtp_password: looks like a secret"},
		{"a secret in clear in other letters", `{"API_Token": "x"}`, "settings.API_Token: looks like a secret"},
		{"an empty secret", `{"dsn": ""}`, "settings.dsn: looks like a secret"},
		{"an object for a secret", `{"token": {"ttl": "5m"}}`, "settings.token: looks like a secret"},
		{"a list for a secret", `{"token": ["a"]}`, "settings.token: looks like a secret"},
		{"a secret inside a list", `{"a": [{"password": "x"}]}`, "settings.a[0].password: looks like a secret, but lists cannot contain secrets; replace the list with an object"},
		{"a secret deep inside a list", `{"a": [[{"b": {"password": "x"}}]]}`, "settings.a[0][0].b.password: looks like a secret, but lists cannot"},
		{"a sealed value inside a list", `{"a": [` + sealedA + `]}`, "settings.a[0].sealed: looks like a secret, but lists cannot"},
		{"a file that nobody read", `{"password": {"secret_file": "x"}}`, "settings.password: looks like a secret"},
		{"a file that nobody read, for a plain key", `{"theme": {"secret_file": "x"}}`, "settings.theme.secret_file: is allowed only in a manifest"},
		{"a file inside a list", `{"a": [{"secret_file": "x"}]}`, "settings.a[0].secret_file: looks like a secret, but lists cannot"},
		{"to keep what is not there", `{"password": {"sealed": true}}`, "settings.password.sealed: there is no stored secret"},
		{"to keep what is not sealed", `{"plain": {"sealed": true}}`, "settings.plain.sealed: there is no stored secret"},
		{"sealed as false", `{"password": {"sealed": false}}`, "settings.password.sealed: must be an encrypted value"},
		{"sealed as text", `{"password": {"sealed": "x"}}`, "settings.password.sealed: must be an encrypted value"},
		{"sealed beside another member", `{"password": {"sealed": true, "x": 1}}`, "settings.password.sealed: is reserved"},
		{"the reserved name as a key", `{"sealed": {"a": 1}}`, "settings.sealed: is reserved"},
		{"an unknown member of a sealed value", `{"password": {"sealed": {"clear": "x"}}}`, "settings.password.sealed.clear: unknown field"},
		{"a sealed value without its parts", `{"password": {"sealed": {}}}`, "settings.password.sealed.nonce: must be 12"},
		{"an empty key", `{"": 1}`, `settings[""]: key must be`},
		{"an empty key inside a list", `{"a": [{"": 1}]}`, `settings.a[0][""]: key must be`},
		{"a key with a control character", `{"a\u0000": 1}`, `settings["a\x00"]: key must be`},
		{"a key of 129 bytes", `{"` + strings.Repeat("k", 129) + `": 1}`, `settings["kkk`},
	} {
		tenant := aTenant()
		tenant.Settings["plain"] = json.RawMessage(`{"x":1}`)
		_, err := CompleteTenant(tenant, []byte(`{"settings": `+c.settings+`}`))
		wantFault(t, c.fact, err, c.want)
	}
}

func TestPlaintextSecretIsNotEchoedInErrors(t *testing.T) {
	_, err := CompleteTenant(aTenant(), []byte(`{"settings": {"password": "hunter2", "a": [{"token": "hunter2"}]}}`))
	if err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("err = %v", err)
	}
}

// A new field must be classified as secret or public before it can reach any output. Each field is set alone,
// because another one could make View take its slow path.
func TestViewShowsOnlyPublicFields(t *testing.T) {
	record, err := os.ReadFile("testdata/public.txt")
	if err != nil {
		t.Fatal(err)
	}
	var public []string
	for line := range strings.Lines(string(record)) {
		path, _, _ := strings.Cut(strings.TrimSpace(line), " ") // package feed checks the rest, which concerns gates
		public = append(public, path)
	}

	var shown []string
	for kind, doc := range map[string]any{kinds.Tenant: new(Tenant), kinds.Client: new(Client), kinds.Scope: new(Scope), kinds.Keyset: new(Keyset)} {
		v := reflect.ValueOf(doc).Elem()
		setEachField(t, v, kind, func(path string) {
			v.FieldByName("Kind").SetString(kind)
			for _, encoded := range [][]byte{Encode(doc), AppendCompact(nil, Encode(doc))} {
				view, _ := jsontree.Parse(mustView(t, encoded))
				if hasPath(view, strings.Split(path, ".")[1:]) && !slices.Contains(shown, path) {
					shown = append(shown, path)
				}
			}
		})
	}

	for _, path := range shown {
		if !slices.Contains(public, path) {
			t.Errorf("View shows %s; add it to kinds.SecretFields if it is secret, and to testdata/public.txt otherwise", path)
		}
	}
	for _, path := range public {
		if !slices.Contains(shown, path) {
			t.Errorf("View does not show %s, which is in testdata/public.txt", path)
		}
	}
}

// hasPath reports whether n has the nested field. It descends into lists, and into the maps that [setEachField]
// creates, whose only key is empty.
func hasPath(n *jsontree.Node, names []string) bool {
	if n == nil || len(names) == 0 {
		return n != nil
	}
	inItem := slices.ContainsFunc(n.Items, func(item *jsontree.Node) bool { return hasPath(item, names) })
	return inItem || hasPath(n.Get(""), names) || hasPath(n.Get(names[0]), names[1:])
}

// Each document has only one thing to hide, because any other could make View take its slow path.
func TestViewHidesEachKindOfSecret(t *testing.T) {
	const secret = "CONFIDENTIAL"
	for name, doc := range map[string]any{
		"hash":               &Client{Kind: "client", Secrets: []Secret{{Hash: secret}}},
		"mark":               &Client{Kind: "client", Secrets: []Secret{{Mark: secret}}},
		"revoked hash":       &Client{Kind: "client", EndedSecrets: []EndedSecret{{Hash: secret}}},
		"revoked mark":       &Client{Kind: "client", EndedSecrets: []EndedSecret{{Mark: secret}}},
		"registration token": &Client{Kind: "client", RegistrationTokenHash: secret},
		"private key":        &Keyset{Kind: "keyset", Keys: []Key{{PrivateKey: &Sealed{Ciphertext: secret}}}},
		"additional key":     &Keyset{Kind: "keyset", More: []Key{{PrivateKey: &Sealed{Ciphertext: secret}}}},
	} {
		for _, encoded := range [][]byte{Encode(doc), []byte(compactJSON(doc))} {
			if got := mustView(t, encoded); bytes.Contains(got, []byte(secret)) {
				t.Errorf("%s: View = %s, want it without %s", name, got, secret)
			}
		}
	}
}

func TestViewKeepsASettingNamedHashInAClientWithoutSecrets(t *testing.T) {
	doc := Encode(patchedClient(t, nil, `{"token_endpoint_auth_method": "none", "redirect_uris": ["https://a.example/cb"],
		"settings": {"bundle": {"file": "app.js", "hash": "abc"}}, "default_scopes": ["openid"]}`))
	if got := mustView(t, doc); !bytes.Equal(got, doc) {
		t.Errorf("View = %s, want %s", got, doc)
	}
}
