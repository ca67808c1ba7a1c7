package query

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckList validates the kind and tenant of a list request.
func CheckList(a cluster.ListRequest) error {
	if !slices.Contains([]string{"tenant", "client", "scope"}, a.Kind) {
		return store.Errorf(store.CodeInvalid, "unknown object kind %q", a.Kind)
	}
	if a.Kind == "tenant" {
		return nil
	}
	if err := store.CheckSlug(a.Tenant); err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}
	return nil
}

// List returns the documents of a kind, sorted by name. It stops after about pageBytes bytes, unless
// pageBytes is 0. If more documents remain, Continue is set to the last name examined.
func List(img *store.Image, a cluster.ListRequest, pageBytes int) (*cluster.ListAnswer, error) {
	if a.Kind != "tenant" {
		if err := checkTenantExists(img, a.Tenant); err != nil {
			return nil, err
		}
	}

	r := &cluster.ListAnswer{Items: []json.RawMessage{}}
	size := 0
	for d, name := range documents(img, a) {
		atLimit := a.Limit > 0 && len(r.Items) == a.Limit
		pageFull := pageBytes > 0 && size > pageBytes
		if atLimit || pageFull {
			r.Continue = cmp.Or(r.Continue, a.Continue)
			return r, nil
		}

		b, err := viewOf(d)
		if err != nil {
			return nil, err
		}
		if hasLabels(b, a.Labels) {
			r.Items = append(r.Items, b)
			size += len(b)
		}
		r.Continue = name
	}

	r.Continue = ""
	return r, nil
}

// documents yields the documents that a list request selects, with their names, starting after the
// name a.Continue.
func documents(img *store.Image, a cluster.ListRequest) func(yield func(*store.Doc, string) bool) {
	return func(yield func(*store.Doc, string) bool) {
		if a.Kind == "tenant" {
			Tenants(img, a.Continue)(yield)
			return
		}

		prefix := "tenants/" + a.Tenant + "/" + a.Kind + "s/"
		start := prefix
		if a.Continue != "" {
			start = store.Ref{Kind: a.Kind, Tenant: a.Tenant, Name: a.Continue}.Path() + "\x00"
		}
		for d := range img.ScanFrom(prefix, start) {
			if ref, err := store.ParsePath(d.Path); err == nil && !yield(d, ref.Name) {
				return
			}
		}
	}
}

// Tenants yields the document and slug of each tenant whose slug sorts after the given one. It skips
// over each tenant's clients, scopes and keysets without reading them.
func Tenants(img *store.Image, after string) iter.Seq2[*store.Doc, string] {
	const prefix = "tenants/"
	start := prefix
	if after != "" {
		start = prefix + after + "0" // '0' sorts right after '/', so this skips that tenant's documents
	}
	return func(yield func(*store.Doc, string) bool) {
		for start := start; ; {
			slug := ""
			for d := range img.ScanFrom(prefix, start) {
				slug, _, _ = strings.Cut(d.Path[len(prefix):], "/")
				break
			}
			if slug == "" {
				return
			}
			if d := img.Get(store.TenantPath(slug)); d != nil && !yield(d, slug) {
				return
			}
			start = prefix + slug + "0"
		}
	}
}

// hasLabels reports whether a document has all of the labels.
func hasLabels(doc []byte, want map[string]string) bool {
	if len(want) == 0 {
		return true
	}

	var d struct {
		Labels map[string]string `json:"labels"`
	}
	if json.Unmarshal(doc, &d) != nil {
		return false
	}

	for k, v := range want {
		if got, ok := d.Labels[k]; !ok || got != v {
			return false
		}
	}

	return true
}
