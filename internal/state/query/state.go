package query

import (
	"iter"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckState validates the kinds and tenants of a state request.
func CheckState(a cluster.StateRequest) error {
	for _, kind := range a.Kinds {
		if !slices.Contains([]string{kinds.Tenant, kinds.Scope, kinds.Client, kinds.Keyset}, kind) {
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
	for _, slug := range slices.Sorted(slices.Values(a.Tenants)) {
		if err := checkTenantExists(img, slug); err != nil {
			return nil, err
		}
	}

	return func(yield func(cluster.StateItem, error) bool) {
		count := 0
		for ref := range matching(img, a) {
			r, err := Get(img, ref, a.Read)
			if err != nil {
				yield(cluster.StateItem{}, err)
				return
			}
			count++
			item := cluster.StateItem{Document: r.Document, Exports: r.Exports}
			if a.SecretVersions {
				item.Secrets = store.SecretVersions(img.Get(ref.Path()).Bytes)
			}
			if !yield(item, nil) || count == a.Limit {
				return
			}
		}
	}, nil
}

// Omitted returns the number of documents that [State] omits because of a.Limit.
func Omitted(img *store.Image, a cluster.StateRequest) int {
	if a.Limit <= 0 {
		return 0
	}

	total := 0
	everywhere := len(a.Tenants) == 0 && len(a.Labels) == 0
	switch {
	case everywhere && slices.Equal(a.Kinds, []string{kinds.Client}):
		total = img.Counts().Clients
	case everywhere && slices.Equal(a.Kinds, []string{kinds.Scope}):
		total = img.Counts().Scopes
	default:
		for range matching(img, a) {
			total++
		}
	}
	return max(total-a.Limit, 0)
}

// matching yields references to the documents that a request selects, regardless of its limit.
func matching(img *store.Image, a cluster.StateRequest) iter.Seq[store.Ref] {
	matches := labelFilter(a.Labels)
	return func(yield func(store.Ref) bool) {
		for slug := range owners(img, a.Tenants) {
			for _, kind := range a.Kinds {
				for d, name := range ofTenant(img, slug, kind) {
					if matches(d) && !yield(store.Ref{Kind: kind, Tenant: slug, Name: name}) {
						return
					}
				}
			}
		}
	}
}

// owners yields the given slugs in order. If there are none, it yields all slugs, and then the owner
// of the platform's keyset.
func owners(img *store.Image, slugs []string) iter.Seq[string] {
	if len(slugs) > 0 {
		return slices.Values(slices.Compact(slices.Sorted(slices.Values(slugs))))
	}
	return func(yield func(string) bool) {
		for _, slug := range Tenants(img) {
			if !yield(slug) {
				return
			}
		}
		yield(store.GlobalOwner)
	}
}

// ofTenant yields a tenant's documents of the given kind, with their names. A tenant and a keyset have
// no name.
func ofTenant(img *store.Image, slug, kind string) iter.Seq2[*store.Doc, string] {
	if kind != kinds.Tenant && kind != kinds.Keyset {
		return documents(img, cluster.ListRequest{Kind: kind, Tenant: slug})
	}
	return func(yield func(*store.Doc, string) bool) {
		if d := img.Get(store.Ref{Kind: kind, Tenant: slug}.Path()); d != nil {
			yield(d, "")
		}
	}
}
