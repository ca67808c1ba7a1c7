// Package restorereport builds the response to a restore, which summarizes the changes in total and by
// tenant.
package restorereport

import (
	"cmp"
	"iter"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Answer converts the leader's report of a restore to the response for the client.
func Answer(r *cluster.RestoreResult, dryRun bool) *cluster.RestoreAnswer {
	out := &cluster.RestoreAnswer{
		FormatVersion: store.FormatVersion,
		Kind:          "restore",
		Archive:       r.Archive,
		Changes:       []cluster.Change{},
		Digest:        r.Digest,
		Revision:      r.Revision,
		Index:         r.Index,
		Replayed:      r.Replayed,
		DryRun:        dryRun,
		NewKeysets:    r.NewKeys,
		Saved:         r.Saved,
		LostSettings:  r.LostSettings[:min(len(r.LostSettings), cluster.MaxChanges)],
		SideEffects:   r.SideEffects,
		Guarded:       r.Guarded,
	}
	if r.Replayed {
		out.ChangedTotal = r.Total
		return out
	}

	out.Difference, out.ChangedTotal = &cluster.Difference{Before: r.Before, After: r.After}, len(r.Changes)
	out.Breakdown = breakDown(func(yield func(byte, store.Ref) bool) {
		for _, c := range r.Changes {
			ref, err := store.ParsePath(c.Path)
			if err == nil && !yield(c.Op, ref) {
				return
			}
		}
	}, r.LostKeys)
	for _, c := range r.Changes {
		switch c.Op {
		case '+':
			out.Added++
		case '-':
			out.Removed++
		default:
			out.Changed++
		}

		if len(out.Changes) < cluster.MaxChanges {
			name := c.Path
			if ref, err := store.ParsePath(c.Path); err == nil {
				name = ref.String()
			}
			out.Changes = append(out.Changes, cluster.Change{Op: string(c.Op), Name: name})
		}
	}

	return out
}

const (
	wholeAdded   = "added"
	wholeRemoved = "removed"
)

// breakDown groups changes by tenant. It iterates over changes several times. lostKeys names the signing
// keys that are removed from keysets that still exist, in the form key/acme/KID.
func breakDown(changes iter.Seq2[byte, store.Ref], lostKeys []string) *cluster.Breakdown {
	all := map[string]*cluster.TenantDifference{}
	for op, ref := range changes {
		t := all[ref.Tenant]
		if t == nil {
			t = &cluster.TenantDifference{Tenant: ref.Tenant}
			all[ref.Tenant] = t
		}
		count(t, op, ref.Kind == kinds.Tenant)
	}

	b := &cluster.Breakdown{
		Tenants:      make([]cluster.TenantDifference, 0, len(all)),
		TenantsTotal: len(all),
	}
	for _, t := range all {
		b.Tenants = append(b.Tenants, *t)
	}
	slices.SortFunc(b.Tenants, func(a, b cluster.TenantDifference) int {
		return cmp.Or(
			-cmp.Compare(severity(a), severity(b)),
			-cmp.Compare(a.Removed, b.Removed),
			cmp.Compare(a.Tenant, b.Tenant),
		)
	})

	// list names the objects that are added or removed. A tenant stands for all of its objects.
	list := func(wantedOp byte, whole string, keys []string) (names []string, total int) {
		groups := [][]string{nil, keys, nil, nil, nil}
		for _, t := range b.Tenants {
			if t.Whole == whole {
				groups[0] = append(groups[0], "tenant/"+t.Tenant)
			}
		}

		// place is the sort order of the kinds. jwks.json is omitted because its keyset is listed.
		place := map[string]int{kinds.Keyset: 2, kinds.Client: 3, kinds.Scope: 4}
		for op, ref := range changes {
			if at, listed := place[ref.Kind]; listed && op == wantedOp && all[ref.Tenant].Whole != whole {
				groups[at] = append(groups[at], ref.String())
			}
		}
		names = slices.Concat(groups...)
		return append([]string{}, names[:min(len(names), cluster.MaxGone)]...), len(names) // never null
	}
	b.Gone, b.GoneTotal = list('-', wholeRemoved, lostKeys)
	b.Back, b.BackTotal = list('+', wholeAdded, nil)
	b.Tenants = b.Tenants[:min(len(b.Tenants), cluster.MaxTenants)]
	return b
}

// count adds the change of one document to t. isTenant is true for the tenant document itself.
func count(t *cluster.TenantDifference, op byte, isTenant bool) {
	whole := ""
	switch op {
	case '+':
		t.Added++
		whole = wholeAdded
	case '-':
		t.Removed++
		whole = wholeRemoved
	default:
		t.Changed++
	}

	if isTenant {
		t.Whole = whole
	}
}

// severity ranks tenants for sorting: deleted tenants first, then tenants that lose documents.
func severity(t cluster.TenantDifference) int {
	switch {
	case t.Whole == wholeRemoved:
		return 2
	case t.Removed > 0:
		return 1
	}
	return 0
}
