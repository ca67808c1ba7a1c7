package prepare

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// oneKey provides a single cluster key.
type oneKey struct{ key pki.ClusterKey }

func (k *oneKey) SealingKey(*store.Image) (pki.ClusterKey, error) { return k.key, nil }
func (k *oneKey) RequestKey(*store.Image) (pki.RequestKey, error) { return k.key.RequestKey(), nil }

// world applies requests directly to a state, without a Raft log.
type world struct {
	t         *testing.T
	completer Completer
	keys      *oneKey
	img       *store.Image
	now       store.Time
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, keys: &oneKey{newClusterKey(t)}, img: store.NewImage(), now: 1_000_000}
	w.completer = Completer{Keys: w.keys, Clock: func() store.Time { return w.now }}
	return w
}

func newClusterKey(t *testing.T) pki.ClusterKey {
	t.Helper()
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (w *world) begin(req *mutation.Request) *PendingRequest {
	w.t.Helper()
	req.ID = string(req.Op) + "-" + req.Tenant + "-" + req.Name
	req.Seed = make([]byte, 32)
	r, err := w.completer.Begin(w.img, w.now, req, "unix/0")
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func (w *world) complete(r *PendingRequest) *Completion {
	w.t.Helper()
	w.now++
	c, err := r.Complete(w.img, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// apply applies a command to the state and returns the response.
func (w *world) apply(c *Completion) *mutation.Answer {
	w.t.Helper()
	tx := w.img.Begin()
	index := w.img.Index + 1
	result := applier.Apply(tx, index, c.Command)
	if result.Refusal != nil {
		w.t.Fatalf("the command was refused: %v", result.Refusal)
	}
	w.img, _ = tx.Freeze(index, 1)
	answer, err := c.Answer(w.img, index, result)
	if err != nil {
		w.t.Fatal(err)
	}
	return answer
}

func (w *world) do(req *mutation.Request) *mutation.Answer {
	w.t.Helper()
	return w.apply(w.complete(w.begin(req)))
}

func TestRebuiltCommandKeepsItsIDsAndSecrets(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})

	r := w.begin(&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Patch: json.RawMessage(`{"redirect_uris": ["https://a.example/cb"]}`)})
	first := w.complete(r)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Name: "globex"}) // a concurrent change is applied first
	second := w.complete(r)

	if first.Ref != second.Ref {
		t.Errorf("the client is %s, and %s when it is completed again", first.Ref, second.Ref)
	}
	uid := func(c *Completion) string {
		doc, err := store.DecodeDoc(c.Ref.Path(), c.Command.Mutations[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		return doc.(*store.Client).UID
	}
	if a, b := uid(first), uid(second); a != b || a == "" {
		t.Errorf("its uid is %q, and %q when it is completed again", a, b)
	}

	answer := w.apply(second)
	if answer.Secret == "" {
		t.Fatal("the caller gets no secret")
	}
	if again := r.SecretIn(w.img.Get(second.Ref.Path())); again != answer.Secret {
		t.Errorf("the secret is %q, and %q for a retry", answer.Secret, again)
	}
}

func TestRebuiltCommandGetsNewKeysAfterARekey(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	r := w.begin(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	keys := func() []store.Key {
		doc, err := store.DecodeDoc(store.KeysetPath("acme"), w.complete(r).Command.Mutations[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		return doc.(*store.Keyset).Keys
	}

	before := keys()
	if again := keys(); again[0].KID != before[0].KID {
		t.Errorf("completed again, the key is %s, want %s", again[0].KID, before[0].KID)
	}
	w.keys.key = newClusterKey(t)
	for i, key := range keys() {
		if key.KID == before[i].KID || key.PrivateKey.KeyID != w.keys.key.ID() {
			t.Errorf("key %s is sealed under %s, want a new one under %s", key.KID, key.PrivateKey.KeyID, w.keys.key.ID())
		}
	}
}

func TestPatchWithEncryptedValuesIsRejected(t *testing.T) {
	w := newWorld(t)
	for patch, refused := range map[string]bool{
		`{"settings": {"a": {"sealed": {"key_id": "k"}}}}`: true,
		`{"settings": [{"\u0073ealed": {"key_id": "k"}}]}`: true,
		`{"settings": {"a": {"sealed": true}}}`:            false,
		`{"settings": {"sealed": "text", "b": "\u00"}`:     false, // invalid JSON, which Complete rejects later
	} {
		_, err := w.completer.Begin(w.img, w.now, &mutation.Request{ID: "r", Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(patch)}, "unix/0")
		if got := errors.Is(err, store.ErrInvalid); got != refused {
			t.Errorf("%s: %v, want it refused: %v", patch, err, refused)
		}
	}
}

// A caller may reuse a seed after the record of its first request has expired.
// That must not regenerate the old secret.
func TestReusedSeedNeverRegeneratesAnOldSecret(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	w.do(&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web", Patch: json.RawMessage(`{"grant_types": ["client_credentials"]}`)})
	rotate := func() *PendingRequest {
		return w.begin(&mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "web", SeedKey: "nightly", Overlap: new(store.Duration)})
	}

	first := w.apply(w.complete(rotate())).Secret
	if retry := rotate().SecretIn(w.img.Get(store.Ref{Kind: "client", Tenant: "acme", Name: "web"}.Path())); retry != first || first == "" {
		t.Errorf("a retry gets %q instead of %q", retry, first)
	}
	if later := w.complete(rotate()).secret; later == first {
		t.Error("a later request gets the same secret")
	}
}
