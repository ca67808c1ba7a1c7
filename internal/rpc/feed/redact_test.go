package feed

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// gateToken creates a gate's token. Its record allows signing keys, which the feed must ignore.
func (w *world) gateToken(tenants ...string) *token {
	w.Helper()
	t := w.token(tenants...)
	t.record.Gate = true
	w.putToken(t)
	w.commit()
	e, err := w.admit(t.Token)
	w.must(err)
	t.cert, err = pki.Credentials{CertPEM: e.CertPEM}.Leaf()
	w.must(err)
	return t
}

// plantCanaries sets every field of v, including those that later versions add. Each text names its field.
func plantCanaries(v reflect.Value, path string) {
	canary := "canary:" + path + ";"
	switch v.Kind() {
	case reflect.String:
		v.SetString("admin/" + canary)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(1e9)
	case reflect.Uint64:
		v.SetUint(1)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		plantCanaries(v.Elem(), path)
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		plantCanaries(value, path)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf(canary), value)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte(`{"x": "` + canary + `"}`))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		plantCanaries(v.Index(0), path)
	case reflect.Struct:
		for field, value := range v.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if field.IsExported() {
				plantCanaries(value, strings.TrimSuffix(path+"."+name, "."))
			}
		}
	}
}

func withCanaries[T any](name string) *T {
	doc := new(T)
	plantCanaries(reflect.ValueOf(doc).Elem(), name)
	return doc
}

// putCanaries replaces a document of each kind in acme. The version makes all of them differ from the last ones.
func (w *world) putCanaries(version uint64) {
	tenant, client := withCanaries[store.Tenant]("tenant"), withCanaries[store.Client]("client")
	scope, keyset := withCanaries[store.Scope]("scope"), withCanaries[store.Keyset]("keyset")
	tenant.UID, keyset.Keys[0].State = "acme-1", store.KeyActive
	tenant.Revision, client.Revision, scope.Revision, keyset.Revision = version, version, version, version
	w.put(store.TenantPath("acme"), tenant)
	w.put(store.ClientPath("acme", "web"), client)
	w.put(store.ScopePath("acme", "api"), scope)
	w.put(store.KeysetPath("acme"), keyset)
}

var canaryPattern = regexp.MustCompile(`canary:([a-z0-9_.]+);`)

// takeCanaries returns the fields whose text was on the wire since the last call. All of a login counts as one.
func (m *mirror) takeCanaries() []string {
	found := map[string]bool{}
	for _, match := range canaryPattern.FindAllStringSubmatch(m.received.String(), -1) {
		if strings.HasPrefix(match[1], "tenant.login.") {
			match[1] = "tenant.login"
		}
		found[match[1]] = true
	}
	m.received.Reset()
	return slices.Sorted(maps.Keys(found))
}

// valueAt returns the value at a dotted path in a JSON document, or nil. It enters the first item of each list.
func valueAt(t *testing.T, doc []byte, path string) (value any) {
	t.Helper()
	if err := json.Unmarshal(doc, &value); err != nil {
		t.Fatal(err)
	}
	for name := range strings.SplitSeq(path, ".") {
		if list, _ := value.([]any); len(list) > 0 {
			value = list[0]
		}
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return value
}

// A gate reads a field that it does not receive as empty, and would silently ignore a new restriction. A test
// of package store requires each field to be in public.txt or in kinds.SecretFields.
func TestEveryFieldIsDeclaredAsSentToGatesOrWithheld(t *testing.T) {
	const file = "pkg/store/testdata/public.txt"
	record, err := os.ReadFile("../../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Collect(strings.Lines(string(record)))
	for _, f := range kinds.SecretFields {
		lines = append(lines, f.Kind+"."+strings.TrimPrefix(f.List+"."+f.Name, ".")+" withheld")
	}
	docs := map[string]*store.Doc{
		kinds.Tenant: {Path: store.TenantPath("acme"), Bytes: store.Encode(withCanaries[store.Tenant]("tenant"))},
		kinds.Client: {Path: store.ClientPath("acme", "web"), Bytes: store.Encode(withCanaries[store.Client]("client"))},
		kinds.Scope:  {Path: store.ScopePath("acme", "api"), Bytes: store.Encode(withCanaries[store.Scope]("scope"))},
		kinds.Keyset: {Path: store.KeysetPath("acme"), Bytes: store.Encode(withCanaries[store.Keyset]("keyset"))},
	}

	for _, line := range lines {
		field, declared, _ := strings.Cut(strings.TrimSpace(line), " ")
		kind, path, _ := strings.Cut(field, ".")
		stored, received := valueAt(t, docs[kind].Bytes, path), valueAt(t, redact(docs[kind]).Bytes, path)
		actual := "partly sent"
		switch {
		case stored == nil:
			t.Fatalf("plantCanaries does not set %s", field)
		case received == nil:
			actual = "withheld"
		case reflect.DeepEqual(received, stored):
			actual = "sent"
		}
		if declared != actual {
			t.Errorf("%s is %q, but declared as %q; if gates need it, add it to redact.go; then write \"sent\" or \"withheld\" after it in %s",
				field, actual, declared, file)
		}
	}
}

func TestGateReceivesOnlyTheListedFieldsOnEveryPath(t *testing.T) {
	kept := strings.Fields(`
		client.audience client.client_id client.default_scopes client.ended_secrets.id client.format_version client.grant_types
		client.identity_providers client.kind client.locked_fields client.scopes client.secrets.id client.secrets.state client.tenant
		client.token_endpoint_auth_method client.uid
		keyset.format_version keyset.keys.kid keyset.kind keyset.more.kid keyset.more.state keyset.tenant
		scope.depends_on scope.format_version scope.kind scope.name scope.tenant
		tenant.client_metadata_hosts tenant.format_version tenant.issuer tenant.kind tenant.login tenant.registration_scopes
		tenant.resources.introspection_client tenant.resources.uri tenant.session_revocations.claims tenant.session_revocations.id
		tenant.slug tenant.state`)

	for name, tenants := range map[string][]string{"one tenant": {"acme"}, "all tenants": nil} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.putCanaries(1)
				plain := w.connect(w.token(tenants...))
				if all := plain.takeCanaries(); !slices.Contains(all, "client.secrets.hash") || !slices.Contains(all, "tenant.settings") {
					w.Fatalf("a mirror received only %q", all)
				}
				gate := w.newMirror(w.gateToken(tenants...))
				gate.hello.SigningKeys = true
				w.must(gate.dial())

				for version, path := range []struct {
					name    string
					publish func() uint64
				}{
					{"the first update", nil},
					{"a round", w.commit},
					{"a snapshot", w.install},
					{"a large round", func() uint64 {
						w.putClient("acme", "large", strings.Repeat("x", maxEncoded))
						return w.commit()
					}},
				} {
					if path.publish != nil {
						w.putCanaries(uint64(version) + 1)
						path.publish()
						plain.ack(plain.update()) // it shares the round, and must still get everything
					}
					gate.ack(gate.update())
					w.wantEqual("fields in "+path.name, gate.takeCanaries(), kept)
					w.wantEqual("private keys after "+path.name, len(gate.keys), 0)
					w.wantEqual("the mirror's client", string(plain.docs[store.ClientPath("acme", "web")]), string(w.img.Get(store.ClientPath("acme", "web")).Bytes))
				}

				var client struct {
					Applied   json.RawMessage
					UpdatedBy string `json:"updated_by"`
				}
				w.must(json.Unmarshal(gate.docs[store.ClientPath("acme", "web")], &client))
				w.wantEqual("what remains of applied and updated_by", string(client.Applied)+client.UpdatedBy, "{}admin/")

				// The node neither confirms a guess of the complete documents, nor lets them stay.
				gate.conn.Close()
				gate.docs = maps.Clone(plain.docs)
				w.must(gate.dial())
				gate.update()
				w.wantEqual("fields after presenting a mirror's digests", gate.takeCanaries(), kept)

				gate.conn.Close()
				w.must(gate.dial())
				w.wantEqual("documents for a gate that is current", len(gate.update().Docs), 0)
			})
		})
	}
}

// The canaries show only texts. A gate's decision also depends on these flags and times.
func TestRedactedClientKeepsWhatAGateReads(t *testing.T) {
	stored := withCanaries[store.Client]("client")
	stored.Revision = 7
	text, _ := json.Marshal(stored)
	inputs := func(text []byte) string {
		var c reader.Client
		if err := json.Unmarshal(text, &c); err != nil {
			t.Fatal(err)
		}
		secret, ended := c.Secrets[0], c.EndedSecrets[0]
		return fmt.Sprint(c.Revision, c.Enabled, c.Registered, c.FirstParty, len(c.Applied) > 0, secret.CreatedAt, secret.ExpiresAt, ended.EndedAt, ended.EndedBy != "")
	}
	if got, want := inputs(redact(&store.Doc{Path: store.ClientPath("acme", "web"), Bytes: text}).Bytes), inputs(text); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRedactedClientHasOnlyItsRolesAsSettings(t *testing.T) {
	for settings, want := range map[string]string{
		`{}`: `{}`,
		`{"smtp": 1, "cpctl/service-claims": {"a": 1}}`:                    `{}`,
		`{"cpctl/keycloak": {"realm_roles": ["a"]}, "cpctl/keycloaK": {}}`: `{"cpctl/keycloak":{"realm_roles":["a"]}}`,
		`{"cpctl/keycloak": {"note": "private"}}`:                          `{"cpctl/keycloak":"invalid"}`,
	} {
		var c reader.Client
		err := json.Unmarshal(redact(&store.Doc{Path: store.ClientPath("acme", "web"), Bytes: []byte(`{"settings": ` + settings + `}`)}).Bytes, &c)
		if got, _ := json.Marshal(c.Settings); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", settings, got, err, want)
		}
	}
}

// Each update's digest is checked by the test's mirror.
func TestGatesFollowRandomChanges(t *testing.T) {
	run(t, func(w *world) {
		random := rand.New(rand.NewPCG(1, 2))
		plain := w.connect(w.token()) // keeps the feed running while no gate is connected
		gates := []*mirror{w.newMirror(w.gateToken("acme")), w.newMirror(w.gateToken())}
		connected := map[*mirror]bool{}
		for step := range 200 {
			slug, id := []string{"acme", "globex"}[random.IntN(2)], fmt.Sprint("c", random.IntN(4))
			switch path := store.ClientPath(slug, id); random.IntN(8) {
			case 0:
				w.deleteTenant(slug)
			case 1:
				w.putTenant(slug, slug+"-1")
			case 2:
				w.delete(path)
			default:
				w.put(path, map[string]any{"tenant": slug, "client_id": id, "revision": step, "description": "private"})
			}
			w.freeze(random.IntN(5) == 0)
			plain.drain()

			for _, gate := range gates {
				if toggle := random.IntN(3) == 0; toggle && connected[gate] {
					gate.conn.Close()
					connected[gate] = false
				} else if toggle {
					w.must(gate.dial())
					connected[gate] = true
				}
				if !connected[gate] {
					continue
				}
				gate.drain()
				want := map[string][]byte{}
				for path := range plain.docs {
					if gate.token.record.Covers(w.img, mirrorwire.TenantOf(path)) {
						want[path] = redact(w.img.Get(path)).Bytes
					}
				}
				w.wantEqual(fmt.Sprint("documents at step ", step), gate.docs, want)
			}
		}
	})
}

func TestLargeChangeIsNotRedactedBeforeAnotherTenantsUpdate(t *testing.T) {
	run(t, func(w *world) {
		busy, bystander := w.connect(w.gateToken("globex")), w.connect(w.gateToken("acme"))
		putClients := func(revision int) uint64 {
			for i := range 200 { // an update of them is large only with the old versions
				w.put(store.ClientPath("globex", fmt.Sprintf("c%03d", i)), map[string]any{"revision": revision, "uid": strings.Repeat("x", 1000)})
			}
			defer time.Sleep(checkInterval) // in simulated time, until the round is over
			return w.commit()
		}
		created, updated := putClients(1), putClients(2)
		w.putClient("acme", "web", "revoked")
		w.delete(store.ClientPath("globex", "c000"))
		revoked := w.commit()

		// The busy gate does not read, so its session has not reached the last client.
		w.wantEqual("the bystander's index", bystander.update().Index, revoked)
		_, redacted := redactions.Load(weak.Make(w.img.Get(store.ClientPath("globex", "c199"))))
		w.wantEqual("the last client is redacted", redacted, false)

		for _, index := range []uint64{created, updated, revoked} { // update checks each digest
			w.wantEqual("the busy gate's index", busy.update().Index, index)
		}
	})
}

func TestGateReportsOfUseAreDropped(t *testing.T) {
	run(t, func(w *world) {
		gate := w.connect(w.gateToken("acme"))
		_, err := gate.conn.Write(mirrorwire.AppendUses(nil, []cluster.Use{{Tenant: "acme", ClientID: "web", Time: 1}}))
		w.must(err)
		synctest.Wait()
		w.locked(func() { w.wantEqual("uses", len(w.uses), 0) })
	})
}

func TestRedactionIsKeptAsLongAsItsDocument(t *testing.T) {
	doc := &store.Doc{Path: store.ClientPath("acme", "web"), Bytes: []byte(`{"client_id": "web"}`)}
	if first := redact(doc); redact(doc) != first {
		t.Error("the document was redacted twice")
	}
	key := weak.Make(doc)
	poll.Until(t, time.Minute, "the redaction is removed", func() bool {
		runtime.GC()
		_, cached := redactions.Load(key)
		return !cached
	})
}
