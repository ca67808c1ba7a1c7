package clusterkeys

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	placeholder = `"x_extra": "placeholder"`
	clientPatch = `{"token_endpoint_auth_method": "private_key_jwt", "redirect_uris": ["https://a.example/cb"],
		"settings": {"password": {"sealed": "a real secret"}},
		"jwks": {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo", ` + placeholder + `}]}}`
)

// withLookalikes returns doc with one lookalike for each key ID in place of the placeholder.
func withLookalikes(t *testing.T, doc *store.Doc, keyIDs ...string) []byte {
	t.Helper()
	var items []string
	for _, id := range keyIDs {
		items = append(items, fmt.Sprintf(`{"private_key": {"ciphertext": "x", "enc": "x", "key_id": %q, "nonce": "x"}}`, id))
	}
	ref, _ := store.ParsePath(doc.Path)
	decoded, err := prepare.DecodeStored(ref, bytes.Replace(doc.Bytes, []byte(placeholder), []byte(`"x_extra": [`+strings.Join(items, ",")+`]`), 1))
	if err != nil {
		t.Fatal(err)
	}
	return store.Encode(decoded)
}

// storeLookalikes commits lookalikes without the leader's checks, as version 1.1.0 does.
func storeLookalikes(t *testing.T, l *coretest.Leader, kind mutation.Kind, path string, keyIDs ...string) {
	t.Helper()
	ref, _ := store.ParsePath(path)
	doc := l.Image().Get(path)
	payload := regexp.MustCompile(`revision": \d+`).ReplaceAll(withLookalikes(t, doc, keyIDs...), []byte(`revision": 0`))
	l.Put(mutation.Mutation{Kind: kind, Tenant: ref.Tenant, Name: ref.Name, Base: doc.Revision, Payload: payload})
}

func TestLookalikesAreRefusedUnlessStoredAndDoNotStopARekey(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	l.PutRecord(mutation.SysLevel, mutation.Raise{Level: mutation.Level})
	l.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme", Patch: []byte(`{"server_metadata": {"x_vendor": {` + placeholder + `}}}`)})
	for _, id := range []string{"old-key", "other-key"} {
		l.Write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: id, Patch: []byte(clientPatch)})
	}
	tenant, oldKey, otherKey := store.TenantPath("acme"), store.ClientPath("acme", "old-key"), store.ClientPath("acme", "other-key")
	wantRefused := func(want bool, img *store.Image, what, path string, b []byte) {
		t.Helper()
		err := prepare.ValidateStaged(img, []mutation.StageDoc{{Path: path, Bytes: b}})
		refusal, _ := errors.AsType[*store.Error](err)
		refused := refusal != nil && strings.HasSuffix(refusal.Fields[0].Path, "x_extra[0].private_key")
		if want {
			assert.True(t, refused, "ValidateStaged(%s of %s) = %#v, want a refusal of the key", what, path, err)
		} else {
			assert.NoError(t, err, "ValidateStaged(%s of %s)", what, path)
		}
	}
	for _, path := range []string{tenant, oldKey} {
		wantRefused(true, l.Image(), "a new lookalike", path, withLookalikes(t, l.Image().Get(path), "any"))
	}

	oldID := l.Keys.First().ID()
	storeLookalikes(t, l, mutation.TenantUpdate, tenant, oldID)
	storeLookalikes(t, l, mutation.ClientUpdate, oldKey, oldID, "other", oldID)
	storeLookalikes(t, l, mutation.ClientUpdate, otherKey, "other")
	before := l.Image()
	wantRefused(false, before, "a stored lookalike", otherKey, before.Get(otherKey).Bytes)
	wantRefused(true, before, "a changed lookalike", otherKey, bytes.Replace(before.Get(otherKey).Bytes, []byte(`"other"`), []byte(`"changed"`), 1))

	k := newKeys(t, l)
	l.Go(k.Watch)
	newID := rekey(t, k, "the-roll").KeyID
	after := l.Image()
	if got := snapshot.SealKeyIDs(after); !slices.Equal(got, []string{newID}) {
		t.Errorf("seal_key_ids = %q, want only %s", got, newID)
	}
	if err := k.CheckArchive(after); err != nil {
		t.Errorf("the real secrets cannot be decrypted: %v", err)
	}
	was, is := *before.Get(tenant).Head.(*store.Tenant), *after.Get(tenant).Head.(*store.Tenant)
	was.Revision = is.Revision
	if got, want := string(store.Encode(&is)), strings.Replace(string(store.Encode(&was)), oldID, newID, 1); got != want {
		t.Errorf("the tenant is\n%s\nwant\n%s", got, want)
	}

	wantRefused(false, after, "a relabeled lookalike", otherKey, after.Get(otherKey).Bytes)

	// A rekey by version 1.1.0 leaves a lookalike of an unknown key as it is. The applier then rejects every update.
	tx := after.Overlay()
	tx.LoadDoc(before.Get(otherKey))
	img, _ := tx.Freeze(after.Index, after.Term)
	wantRefused(true, img, "a lookalike with an unknown key", otherKey, img.Get(otherKey).Bytes)
}
