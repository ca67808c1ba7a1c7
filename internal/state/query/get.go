// Package query serves read requests from a state and returns documents in the form shown to users.
// A node uses it on its own state, and the CLI on the state in an archive.
package query

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// RefOf validates a request and returns a reference to the requested document.
func RefOf(a cluster.GetRequest) (store.Ref, error) {
	ref := store.Ref{Kind: a.Kind, Tenant: a.Tenant, Name: a.Name}
	switch a.Kind {
	case kinds.Tenant:
		ref.Tenant = a.Name
		ref.Name = ""
	case kinds.Keyset, kinds.JWKS:
		ref.Name = ""
	case kinds.Client, kinds.Scope:
	default:
		return ref, store.Errorf(store.CodeInvalid, "unknown object kind %q", a.Kind)
	}

	if _, err := store.ParsePath(ref.Path()); err != nil {
		return ref, store.Errorf(store.CodeInvalid, "invalid %s name %q", a.Kind, a.Name)
	}
	return ref, nil
}

// Get returns one document.
func Get(img *store.Image, ref store.Ref, o cluster.ReadOptions) (*cluster.GetAnswer, error) {
	if ref.Kind != kinds.Tenant && ref.Tenant != store.GlobalOwner {
		if err := checkTenantExists(img, ref.Tenant); err != nil {
			return nil, err
		}
	}

	doc := img.Get(ref.Path())
	if doc == nil {
		if ref.Kind == kinds.JWKS {
			ref.Kind = kinds.Keyset
		}
		return nil, store.NotFound(ref)
	}

	var err error
	r := new(cluster.GetAnswer)
	if ref.Kind == kinds.Keyset {
		r.Exports, err = exportsOf(img, ref.Tenant, doc)
		if err != nil {
			return nil, err
		}
	}

	r.Document, err = viewOf(doc)
	if err == nil && o.SecretOrigins && ref.Kind == kinds.Client {
		r.Document, err = withSecretOrigins(r.Document, doc)
	}
	return r, err
}

// withSecretOrigins adds the origin of each secret to the view of a client. Only secrets that are known
// to be random have cpctl's fast hash, so every other hash counts as that of a chosen secret.
func withSecretOrigins(view json.RawMessage, doc *store.Doc) (json.RawMessage, error) {
	client, err := store.Stored[store.Client](doc)
	if err != nil || len(client.Secrets) == 0 {
		return view, err
	}
	root, _ := jsontree.Parse(view) // a view is valid JSON
	for i, item := range root.Get("secrets").Items {
		origin := "chosen"
		if secrethash.IsFast(client.Secrets[i].Hash) {
			origin = "generated"
		}
		item.Add("origin", jsontree.NewString(origin))
	}
	return root.Append(nil, 0), nil
}

// exportsOf returns the recorded exports of the keys in keyset. Exports are stored by slug, so it
// filters out exports of other keys, which may belong to a previous tenant with that slug.
func exportsOf(img *store.Image, slug string, keyset *store.Doc) ([]mutation.Exported, error) {
	var all mutation.Exports
	if !img.System(applier.ExportsPath(slug), &all) {
		return nil, nil
	}
	keys, err := store.Stored[store.Keyset](keyset)
	if err != nil {
		return nil, err
	}

	kids := map[string]bool{}
	for _, k := range keys.All() {
		kids[k.KID] = true
	}
	return slices.DeleteFunc(all.Last, func(e mutation.Exported) bool { return !kids[e.KID] }), nil
}

// checkTenantExists returns an error if the tenant of a document does not exist.
func checkTenantExists(img *store.Image, slug string) error {
	if img.Get(store.TenantPath(slug)) != nil {
		return nil
	}
	return store.NotFound(store.Ref{Kind: kinds.Tenant, Tenant: slug})
}

// viewOf returns a document without hashes and encrypted values. jwks.json is returned unchanged.
func viewOf(d *store.Doc) (json.RawMessage, error) {
	if strings.HasSuffix(d.Path, "/jwks.json") {
		return d.Bytes, nil
	}
	return store.View(d.Bytes)
}
