package snapshot

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

// A state can contain documents that validation would now reject. They must stay
// readable, or a node could not start from its own snapshot.
func TestReadAcceptsStoredDocumentsThatAreNowInvalid(t *testing.T) {
	change := func(d doc, change func(fields map[string]any)) doc {
		var fields map[string]any
		if err := json.Unmarshal(d.bytes, &fields); err != nil {
			t.Fatal(err)
		}
		change(fields)
		b, err := json.MarshalIndent(fields, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		return doc{d.path, append(b, '\n')}
	}
	tenant := tenantDoc(t, "acme", `{"slug":"acme"}`, 7)
	client := clientDoc(t, "acme", "web", `{"grant_types":["client_credentials"],"response_types":[],"scopes":[]}`, 6)
	keys := keysetDocs(t, "acme", "key-a", 5)
	var ks store.Keyset
	if err := json.Unmarshal(keys[1].bytes, &ks); err != nil {
		t.Fatal(err)
	}
	ks.Keys[0].X5C = []string{strings.Repeat("A", 200<<10)} // not a real certificate
	strange := []doc{{keys[0].path, store.JWKSOf(&ks)}, {keys[1].path, store.Encode(&ks)}}

	for name, docs := range map[string][]doc{
		"large settings": {tenant, change(client, func(fields map[string]any) {
			settings := map[string]any{}
			for i := range 4000 {
				settings[fmt.Sprintf("option_number_%05d", i)] = i
			}
			fields["settings"] = settings
		})},
		"a name that is too long": {change(tenant, func(fields map[string]any) {
			fields["display_name"] = strings.Repeat("x", 201)
		})},
		"a strange certificate": append([]doc{tenant}, strange...),
	} {
		t.Run(name, func(t *testing.T) {
			rejected := false
			for _, d := range docs {
				_, err := store.DecodeDoc(d.path, d.bytes)
				rejected = rejected || err != nil
			}
			if !rejected {
				t.Fatal("a request may have these documents")
			}

			tx := build(t, docs...)
			if err := tx.BeginStage(store.Stage{ID: "st1", Actor: "operator/ana", Since: testTime}); err != nil {
				t.Fatal(err)
			}
			for _, d := range docs {
				if err := tx.PutStaged(d.path, d.bytes); err != nil {
					t.Fatal(err)
				}
			}
			img, _ := tx.Freeze(12, 2)
			packed := pack(t, img)
			if got := unpack(t, packed).Image; got.StateDigest() != img.StateDigest() {
				t.Errorf("digest %s, want %s", got.StateDigest(), img.StateDigest())
			}
			if again := pack(t, unpack(t, packed).Image); !bytes.Equal(again, packed) {
				t.Error("the archive of what was read is another one")
			}
		})
	}
}

// The digests of these archives are correct, so only the comparison with the path can reject them.
func TestReadRejectsADocumentOfAnotherTenant(t *testing.T) {
	acme, globex := tenantDoc(t, "acme", `{"slug":"acme"}`, 1), tenantDoc(t, "globex", `{"slug":"globex"}`, 1)
	keys := keysetDocs(t, "acme", "key-a", 1)
	for _, d := range []doc{
		acme,
		clientDoc(t, "acme", "api", `{"grant_types":["client_credentials"]}`, 1),
		scopeDoc(t, "acme", "orders", `{}`, 1),
		keys[1],
	} {
		t.Run(d.path, func(t *testing.T) {
			misplaced := doc{strings.Replace(d.path, "acme", "globex", 1), d.bytes}
			img, _ := build(t, acme, globex, keys[0], keys[1], misplaced).Freeze(1, 1)
			wantRefused(t, pack(t, img), store.CodeIntegrity, misplaced.path, `must be "globex"`)
		})
	}
}
