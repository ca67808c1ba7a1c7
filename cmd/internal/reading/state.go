package reading

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file reads the state of several tenants, for export and for lists of all tenants.

// Object is an object of the cluster, with its document as `get` prints it.
type Object struct {
	Ref      store.Ref
	Document json.RawMessage
	Exports  []mutation.Exported // only for keysets
	Hashes   []string            // client secret hashes, if requested
}

// HasLabels reports whether an object has all of the labels.
func (o Object) HasLabels(wanted map[string]string) bool {
	if len(wanted) == 0 {
		return true
	}

	var doc struct {
		Labels map[string]string `json:"labels"`
	}
	if json.Unmarshal(o.Document, &doc) != nil {
		return false
	}

	for key, value := range wanted {
		if got, found := doc.Labels[key]; !found || got != value {
			return false
		}
	}
	return true
}

// ReadState reads a consistent view of the documents of the given kinds, for the tenants in slugs
// or for all tenants if slugs is empty. The result is sorted by tenant, then in the order of kinds,
// then by name.
func ReadState(ctx context.Context, c Source, slugs []string, read cluster.ReadOptions, kinds ...string) ([]Object, cluster.ReadInfo, error) {
	r, err := c.State(ctx, cluster.StateRequest{Tenants: slugs, Kinds: kinds, Read: read})
	if err != nil {
		return nil, cluster.ReadInfo{}, explainState(ctx, c, slugs, err)
	}

	all := make([]Object, len(r.Items))
	for i, item := range r.Items {
		all[i] = Object{Ref: output.RefOf(item.Document), Document: item.Document, Exports: item.Exports}
		if kind := all[i].Ref.Kind; kind == "tenant" || kind == "keyset" {
			all[i].Ref.Name = "" // these kinds are identified by their tenant alone
		}
	}
	return all, r.ReadInfo, nil
}

// explainState adds a hint to an error from a state request.
func explainState(ctx context.Context, c Source, slugs []string, err error) error {
	var typed *store.Error
	if !errors.As(err, &typed) {
		return err
	}
	if typed.Code == store.CodeDenied && len(slugs) == 0 {
		return typed.WithHint("to read a single tenant, pass -t SLUG")
	}

	for _, slug := range slugs {
		ref := store.Ref{Kind: "tenant", Tenant: slug, Name: slug}
		if errtext.IsTenantNotFound(typed.Message, slug) {
			return Suggest(ctx, c, ref, err)
		}
	}
	return err
}
