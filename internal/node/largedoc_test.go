package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Earlier versions stored documents that exceed the current size limit for requests.
func TestOversizedDocumentIsPreserved(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		c.must(tenantNamed("acme"))
		c.must(clientNamed("acme", "web"))

		// 1. Store such a document.
		path := store.ClientPath("acme", "web")
		doc := n.Image().Get(path)
		client, err := store.Stored[store.Client](doc)
		if err != nil {
			t.Fatal(err)
		}
		client.Settings = map[string]json.RawMessage{}
		for i := range 3000 {
			client.Settings[fmt.Sprintf("option_number_%05d", i)] = json.RawMessage("1")
		}
		client.CreateRevision, client.Revision = 0, 0
		change := mutation.Mutation{
			Kind:    mutation.ClientUpdate,
			Tenant:  "acme",
			Name:    "web",
			Base:    doc.Revision,
			Payload: store.Encode(client),
		}
		if _, _, err := (host{n}).ProposeOwn(t.Context(), "", "system", change); err != nil {
			t.Fatal(err)
		}
		large := n.Image().Get(path).Bytes
		if len(large) <= store.MaxDocument {
			t.Fatalf("it has only %d bytes", len(large))
		}

		// 2. It survives a snapshot and a restart.
		archive := archiveOf(t, n)
		if err := n.snapshotNow(); err != nil {
			t.Fatal(err)
		}
		c.close("n1")
		n = c.open("n1", false)
		c.leader()
		if got := n.Image().Get(path); got == nil || !bytes.Equal(got.Bytes, large) {
			t.Fatal("a restart has changed it")
		}

		// 3. It can be changed, but cannot grow.
		c.must(&mutation.Request{
			Op:     mutation.OpClientUpdate,
			Tenant: "acme",
			Name:   "web",
			Patch:  []byte(`{"require_pkce":true,"settings":{"option_number_00000":null}}`),
		})
		grow := &mutation.Request{
			Op:     mutation.OpClientUpdate,
			Tenant: "acme",
			Name:   "web",
			Patch:  []byte(`{"settings":{"one_more_option_of_many":1}}`),
		}
		if _, err := c.write(grow); err == nil {
			t.Error("it may still grow")
		}

		// 4. It can be restored from an archive.
		c.must(&mutation.Request{Op: mutation.OpClientDelete, Tenant: "acme", Name: "web"})
		if _, err := restoreArchive(n, archive, "back", false); err != nil {
			t.Fatal(err)
		}
		if got := n.Image().Get(path); got == nil || !bytes.Equal(got.Bytes, large) {
			t.Error("the restore has changed it")
		}
	})
}
