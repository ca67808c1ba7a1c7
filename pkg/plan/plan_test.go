package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const start = store.Time(1_767_607_200_000_000) // 2026-01-05T10:00:00Z

// source generates sequential UIDs and fake hashes.
type source struct {
	mu   sync.Mutex // guards uids and made
	uids map[store.Ref]string
	made int // number of UIDs generated, including those no longer in uids
	now  store.Time
}

func (s *source) Meta() store.Meta {
	return store.Meta{CreatedAt: s.now, UpdatedAt: s.now, UpdatedBy: "operator/ana"}
}

func (s *source) UID(ref store.Ref) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.uids[ref] == "" {
		s.made++
		s.uids[ref] = fmt.Sprintf("0198f0c2-6a1e-7c3b-9a55-%012x", s.made)
	}
	return s.uids[ref]
}

func (s *source) Secret(_ store.Ref, plain string) (store.Secret, error) {
	return store.Secret{Hint: "...", Hash: "$plain$" + plain}, nil
}

func (s *source) HasSecret(_ store.Ref, stored store.Secret, plain string) bool {
	return stored.Hash == "$plain$"+plain
}

// world is a state to which manifests are applied.
type world struct {
	t      *testing.T
	img    *store.Image
	source *source
}

func newWorld(t *testing.T) *world {
	return &world{t: t, img: store.NewImage(), source: &source{uids: map[store.Ref]string{}, now: start}}
}

// wanted parses manifests of the form `client/acme/web {"client_name":"Web"}`.
func wanted(t *testing.T, manifests ...string) (all []Wanted) {
	t.Helper()
	for _, m := range manifests {
		name, doc, _ := strings.Cut(m, " ")
		ref, err := store.ParseRef(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, Wanted{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name, Manifest: json.RawMessage(doc)})
	}
	return all
}

// apply plans the manifests and applies the plan.
func (w *world) apply(o Options, manifests ...string) *Plan {
	w.t.Helper()
	p, err := New(w.img, wanted(w.t, manifests...), o, w.source)
	if err != nil {
		w.t.Fatal(err)
	}
	w.execute(p)
	return p
}

func (w *world) execute(p *Plan) {
	w.t.Helper()
	if len(p.Objects) == 0 {
		return
	}

	docs := p.Documents()
	paths := make([]string, len(docs))
	for i, d := range docs {
		paths[i] = d.Path
	}
	w.source.now += 1_000_000
	payload, err := json.Marshal(mutation.Change{Before: w.img.DigestOf(paths), Docs: docs})
	if err != nil {
		w.t.Fatal(err)
	}
	tx := w.img.Overlay()
	result := applier.Apply(tx, w.img.Index+1, &mutation.Command{Op: "apply", Actor: "operator/ana", Time: w.source.now, Level: 2,
		Mutations: []mutation.Mutation{{Kind: mutation.SysChange, Payload: payload}}})
	if result.Refusal != nil {
		w.t.Fatalf("the planned change was refused: %v", result.Refusal)
	}
	w.img, _ = tx.Freeze(w.img.Index+1, 1)
}

// client returns the current document of a client.
func (w *world) client(slug, id string) *store.Client {
	w.t.Helper()
	doc := w.img.Get(store.ClientPath(slug, id))
	if doc == nil {
		w.t.Fatalf("there is no client %s", id)
	}
	c, err := store.Stored[store.Client](doc)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// summary formats a plan briefly, such as "+client/acme/web
// ~tenant/acme(display_name)".
func summary(p *Plan) string {
	marks := map[Action]string{Create: "+", Update: "~", Delete: "-", Adopt: "="}
	var words []string
	for _, o := range p.Named() {
		word := marks[o.Action] + o.Name
		if o.Action == Update {
			paths := []string{}
			for _, f := range o.Fields {
				paths = append(paths, f.Path)
			}
			word += "(" + strings.Join(paths, ",") + ")"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

var mine = Options{Owner: "default"}

const (
	acme = `tenant/acme {"display_name":"Acme"}`
	web  = `client/acme/web {"redirect_uris":["https://a.example/cb"],"client_name":"Web","token_endpoint_auth_method":"none"}`
)

// Apply manages the fields that a manifest sets, and leaves alone those it has never
// set.
func TestApplyManagesOnlyTheFieldsInTheManifest(t *testing.T) {
	w := newWorld(t)
	if got := summary(w.apply(mine, web, acme)); got != "+client/acme/web +tenant/acme" {
		t.Errorf("at first: %s", got)
	}
	if p := w.apply(mine, web, acme); len(p.Objects) != 0 || p.Unchanged != 2 {
		t.Errorf("a second time: %s, %d unchanged", summary(p), p.Unchanged)
	}

	// A user disables the client manually. The next apply keeps it disabled.
	w.apply(Options{Owner: "default", TakeOver: true}) // no manifests, so no change
	byHand := wanted(t, `client/acme/web {"enabled":false,"client_name":"Hacked"}`)[0]
	next, err := store.CompleteClient(w.client("acme", "web"), "acme", "web", byHand.Manifest)
	if err != nil {
		t.Fatal(err)
	}
	next.Meta = store.Meta{CreatedAt: next.CreatedAt, UpdatedAt: w.source.now, UpdatedBy: "unix/0"}
	w.execute(&Plan{Objects: []Object{{path: store.ClientPath("acme", "web"), payload: store.Encode(next)}}})

	p := w.apply(mine, web, acme)
	if got := summary(p); got != "~client/acme/web(client_name)" {
		t.Errorf("after a change by hand: %s", got)
	}
	if c := w.client("acme", "web"); c.Enabled || c.ClientName != "Web" {
		t.Errorf("enabled is %v, the name %q", c.Enabled, c.ClientName)
	}

	// A field that is removed from the manifest returns to its default.
	p = w.apply(mine, strings.Replace(web, `"client_name":"Web",`, "", 1), acme)
	if c := w.client("acme", "web"); c.ClientName != "" || summary(p) != "~client/acme/web(client_name)" {
		t.Errorf("a name that is no longer given: %q, %s", c.ClientName, summary(p))
	}
}

// When enabled is removed from a manifest, a disabled client stays disabled, unless
// the manifest itself had disabled it.
func TestApplyKeepsAManuallyDisabledClientDisabled(t *testing.T) {
	saying := func(enabled string) string { return strings.Replace(web, "{", `{"enabled":`+enabled+`,`, 1) }
	for _, c := range []struct {
		before  string
		enabled bool
	}{{saying("true"), false}, {saying("false"), true}, {web, false}} {
		w := newWorld(t)
		w.apply(mine, c.before, acme)
		next, err := store.CompleteClient(w.client("acme", "web"), "acme", "web", []byte(`{"enabled":false}`)) // a manual change
		if err != nil {
			t.Fatal(err)
		}
		next.Meta = store.Meta{CreatedAt: next.CreatedAt, UpdatedAt: w.source.now, UpdatedBy: "unix/0"}
		w.execute(&Plan{Objects: []Object{{path: store.ClientPath("acme", "web"), payload: store.Encode(next)}}})

		w.apply(mine, web, acme)
		if got := w.client("acme", "web").Enabled; got != c.enabled {
			t.Errorf("after %s, and then a manifest that does not say it: enabled is %v", c.before, got)
		}
	}
}

func TestNestedFieldsAreManagedIndividually(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, `tenant/acme {"labels":{"env":"prod","team":"a"},"token_policy":{"access_token_ttl":"5m","id_token_ttl":"2h"},"settings":{"mail":{"host":"a","port":1},"x":1}}`)
	w.apply(Options{Owner: "default"}, `tenant/acme {"labels":{"env":"test"},"token_policy":{"access_token_ttl":"5m"},"settings":{"mail":{"host":"b"}}}`)
	tenant := w.img.Get(store.TenantPath("acme")).Head.(*store.Tenant)
	assert.Equal(t, map[string]string{"env": "test"}, tenant.Labels)
	assert.Equal(t, "1h", tenant.TokenPolicy.IDTokenTTL.String(), "id_token_ttl")
	assert.Equal(t, "5m", tenant.TokenPolicy.AccessTokenTTL.String(), "access_token_ttl")
	if got := fmt.Sprintf("%s %d", tenant.Settings["mail"], len(tenant.Settings)); strings.Join(strings.Fields(got), "") != `{"host":"b"}1` {
		t.Errorf("settings %s", got)
	}
}

// A manifest that starts to set a field to its current value changes only the ownership record.
func TestApplyAdoptsAField(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme, `scope/acme/read {}`)
	for _, want := range []string{"=scope/acme/read", ""} {
		if got := summary(w.apply(mine, acme, `scope/acme/read {"description":""}`)); got != want {
			t.Errorf("plan = %q, want %q", got, want)
		}
	}
}

// Apply adopts an object that was created some other way. Only its ownership record
// changes.
func TestApplyAdoptsAnUnmanagedObject(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme)
	made, err := store.CompleteClient(nil, "acme", "web", []byte(`{"redirect_uris":["https://a.example/cb"],"client_name":"Web","token_endpoint_auth_method":"none","description":"x"}`))
	if err != nil {
		t.Fatal(err)
	}
	made.UID = w.source.UID(store.Ref{Kind: "client", Tenant: "acme", Name: "web"})
	made.Meta = w.source.Meta()
	w.execute(&Plan{Objects: []Object{{path: store.ClientPath("acme", "web"), payload: store.Encode(made)}}})

	if got := summary(w.apply(mine, web)); got != "=client/acme/web" {
		t.Errorf("the first apply: %s", got)
	}
	adopted := w.client("acme", "web")
	assert.Equal(t, "x", adopted.Description)
	assert.Equal(t, "default", adopted.Applied.Owner)
	assert.Contains(t, adopted.Applied.Fields, "client_name")

	// Another owner gets an error that names the current owner.
	_, err = New(w.img, wanted(t, web), Options{Owner: "portal"}, w.source)
	assert.ErrorIs(t, err, store.ErrInvalid)
	assert.ErrorContains(t, err, `"default"`)
	assert.ErrorContains(t, err, `"portal"`)
	if got := summary(w.apply(Options{Owner: "portal", TakeOver: true}, web)); got != "=client/acme/web" {
		t.Errorf("taken over: %s", got)
	}
}

func TestPruneDeletesOnlyTheOwnersObjects(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme, web, `client/acme/old {"redirect_uris":["https://a.example/cb"],"token_endpoint_auth_method":"none"}`,
		`scope/acme/orders {}`, `scope/acme/openid {"description":"Mine"}`, `tenant/globex {}`, `client/globex/web {"redirect_uris":["https://a.example/cb"],"token_endpoint_auth_method":"none"}`)
	w.apply(Options{Owner: "portal"}, `client/acme/theirs {"redirect_uris":["https://a.example/cb"],"token_endpoint_auth_method":"none"}`)

	prune := Options{Owner: "default", Prune: true}
	if got := summary(w.apply(prune, acme, web)); got != "-client/acme/old -scope/acme/orders ~scope/acme/openid(description)" &&
		got != "-client/acme/old ~scope/acme/openid(description) -scope/acme/orders" {
		t.Errorf("pruned: %s", got)
	}
	if p := w.apply(prune, acme, web); len(p.Objects) != 0 {
		t.Errorf("pruned again: %s", summary(p))
	}

	p := w.apply(Options{Owner: "default", PruneTenants: true}, acme)
	if got := p.Count(Delete); got != 8 || w.img.Get(store.TenantPath("globex")) != nil {
		t.Errorf("%d deleted with tenant globex: %s", got, summary(p))
	}
}

func TestApplyRotatesOnlyAChangedSecret(t *testing.T) {
	w := newWorld(t)
	api := `client/acme/api {"grant_types":["client_credentials"]}`
	p, err := New(w.img, wanted(t, acme, api), mine, w.source)
	require.NoError(t, err)
	needsSecret := func(o Object) bool { return o.Name == "client/acme/api" && o.NeedsSecret }
	require.True(t, slices.ContainsFunc(p.Objects, needsSecret), "client/acme/api must need a secret: %+v", p.Objects)

	with := func(secret string) *Plan {
		all := wanted(t, acme, api)
		all[1].Secret = &secret
		p, err := New(w.img, all, mine, w.source)
		if err != nil {
			t.Fatal(err)
		}
		w.execute(p)
		return p
	}
	with("first")
	if p := with("first"); len(p.Objects) != 0 {
		t.Errorf("the same secret again: %s", summary(p))
	}
	p = with("second")
	if got := summary(p); got != "~client/acme/api(client_secret)" || strings.Contains(fmt.Sprintf("%s", p.Objects[0].Fields), "second") {
		t.Errorf("another secret: %s, %+v", got, p.Objects)
	}
	secrets := w.client("acme", "api").Secrets
	require.Len(t, secrets, 2)
	assert.Equal(t, store.SecretActive, secrets[0].State)
	assert.NotZero(t, secrets[1].ExpiresAt, "expiry of the old secret")

	// Reverting to the old secret makes it active again, so it no longer expires.
	p = with("first")
	if got := fmt.Sprintf("%s %+v", summary(p), p.Objects); !strings.HasPrefix(got, "~client/acme/api(client_secret) ") || !strings.Contains(got, "s1 becomes active again") {
		t.Errorf("the old secret again: %s", got)
	}
	secrets = w.client("acme", "api").Secrets
	require.Len(t, secrets, 2)
	assert.Equal(t, "$plain$first", secrets[0].Hash)
	assert.Zero(t, secrets[0].ExpiresAt, "expiry of the reactivated secret")
}

func TestPlanReportsErrorsOfAllManifests(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme, web)
	for want, c := range map[string]struct {
		code      error
		manifests []string
	}{
		"client/acme/a: redirect_uris: at least one is required|client/acme/b: client_nam: unknown field": {store.ErrInvalid,
			[]string{`client/acme/a {}`, `client/acme/b {"client_nam":"x","redirect_uris":["https://a.example"]}`}},
		"client/acme/a: is defined more than once":              {store.ErrInvalid, []string{`client/acme/a {"redirect_uris":["https://a.example"]}`, `client/acme/a {}`}},
		`client/none/a: tenant "none" not found in the cluster`: {store.ErrInvalid, []string{`client/none/a {"redirect_uris":["https://a.example"]}`}},
		`keyset/acme: invalid kind "keyset"`:                    {store.ErrInvalid, []string{`keyset/acme {}`}},
	} {
		all := wanted(t, c.manifests...)
		_, err := New(w.img, all, mine, w.source)
		for _, fault := range strings.Split(want, "|") {
			if !errors.Is(err, c.code) || !strings.Contains(err.Error(), fault) {
				t.Errorf("%v\nwant: %s", err, fault)
			}
		}
	}
}

func TestDiffListsAddedAndRemovedItems(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme, web)
	p := w.apply(mine, strings.Replace(web, `"https://a.example/cb"`, `"https://b.example/cb"`, 1))
	f := p.Objects[0].Fields[0]
	assert.Equal(t, "redirect_uris", f.Path)
	assert.Equal(t, `["https://b.example/cb"]`, fmt.Sprintf("%s", f.Added), "added")
	assert.Equal(t, `["https://a.example/cb"]`, fmt.Sprintf("%s", f.Removed), "removed")
}

// A diff without the secret files sends only empty placeholders. It reveals nothing
// about the secrets, so it needs only read permission.
func TestSecretPlaceholderDoesNotCountAsASecret(t *testing.T) {
	for manifest, want := range map[string]bool{
		`{"settings":{"smtp":{"password":{"sealed":"hunter2"}}}}`: true,
		`{"settings":{"smtp":{"password":{"sealed":""}}}}`:        false,
		`{"settings":{"smtp":{"password":{"sealed":true}}}}`:      false,
		`{"settings":{"smtp":{"host":"mx"}}}`:                     false,
	} {
		w := Wanted{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(manifest)}
		if got := w.NamesSecret(); got != want {
			t.Errorf("%s names a secret: %v, want %v", manifest, got, want)
		}
	}
}

func TestErrorListCountsEscapedBytes(t *testing.T) {
	var p planner
	for range maxFieldErrors {
		p.addError(store.Ref{Kind: "tenant", Tenant: "acme"}, "issuer", "%s", strings.Repeat("&", 400))
	}
	sent, err := json.Marshal(p.validationError())
	require.NoError(t, err)
	assert.GreaterOrEqual(t, len(sent), maxFieldErrorBytes/2, "bytes of the error")
	assert.LessOrEqual(t, len(sent), maxFieldErrorBytes+100, "bytes of the error")
}

// An undo restores a deleted client without its owner and its secrets.
func TestPreviewOfAnAdoptionMatchesTheApplyThatAddsASecret(t *testing.T) {
	const batch = `client/acme/batch {"grant_types":["client_credentials"]}`
	w := newWorld(t)
	w.apply(mine, acme)
	w.apply(Options{}, batch, web)

	manifests := wanted(t, batch, web)
	manifests[0].SecretFollows, manifests[1].SecretFollows = true, true
	preview, err := New(w.img, manifests, mine, w.source)
	require.NoError(t, err)
	assert.Equal(t, "~client/acme/batch(client_secret) =client/acme/web", summary(preview))

	manifests = wanted(t, batch, web)
	manifests[0].Secret = new("generated")
	applied, err := New(w.img, manifests, mine, w.source)
	require.NoError(t, err)
	assert.Equal(t, preview.Fingerprint(), applied.Fingerprint())
}
