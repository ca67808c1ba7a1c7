package query

import (
	"iter"
	"slices"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckState validates the kinds and tenants of a state request.
func CheckState(a cluster.StateRequest) error {
	for _, kind := range a.Kinds {
		if !slices.Contains([]string{"tenant", "scope", "client", "keyset"}, kind) {
			return store.Errorf(store.CodeInvalid, "unknown object kind %q", kind)
		}
	}
	for _, slug := range a.Tenants {
		if err := store.CheckSlug(slug); err != nil {
			return store.Errorf(store.CodeInvalid, "%v", err)
		}
	}
	return nil
}

// State returns the documents of several tenants, sorted by tenant, then in the order of
// the kinds, then by name. It fails if one of the tenants does not exist.
func State(img *store.Image, a cluster.StateRequest) (iter.Seq2[cluster.StateItem, error], error) {
	slugs := slices.Compact(slices.Sorted(slices.Values(a.Tenants)))
	for _, slug := range slugs {
		if err := checkTenantExists(img, slug); err != nil {
			return nil, err
		}
	}
	if len(slugs) == 0 {
		for _, slug := range documents(img, cluster.ListRequest{Kind: "tenant"}) {
			slugs = append(slugs, slug)
		}
		slugs = append(slugs, store.GlobalOwner)
	}

	return func(yield func(cluster.StateItem, error) bool) {
		for _, slug := range slugs {
			for _, kind := range a.Kinds {
				for ref := range ofTenant(img, slug, kind) {
					r, err := Get(img, ref)
					if err != nil {
						yield(cluster.StateItem{}, err)
						return
					}
					if !yield(cluster.StateItem{Document: r.Document, Exports: r.Exports}, nil) {
						return
					}
				}
			}
		}
	}, nil
}

// ofTenant yields references to a tenant's documents of the given kind.
func ofTenant(img *store.Image, slug, kind string) iter.Seq[store.Ref] {
	return func(yield func(store.Ref) bool) {
		if kind == "tenant" || kind == "keyset" {
			ref := store.Ref{Kind: kind, Tenant: slug}
			if img.Get(ref.Path()) != nil {
				yield(ref)
			}
			return
		}

		for _, name := range documents(img, cluster.ListRequest{Kind: kind, Tenant: slug}) {
			if !yield(store.Ref{Kind: kind, Tenant: slug, Name: name}) {
				return
			}
		}
	}
}
