package store

import "github.com/tidwall/btree"

// trees holds the documents of a state and the indexes over them. A key written as (a, b) below
// consists of both parts, separated by a NUL byte.
type trees struct {
	docs      btree.Map[string, *Doc]    // path -> document
	scopeUses btree.Map[string, int]     // (tenant, scope) -> number of clients and scopes that refer to the scope
	traits    btree.Map[string, int]     // (tenant, trait) -> number of clients with that trait
	issuers   btree.Map[string, string]  // issuer -> slug
	addresses btree.Map[string, string]  // (normalized issuer, slug) -> slug; see IssuerAddress
	expiries  btree.Map[string, string]  // earliest expiry of the tenant's retiring keys (8 bytes), then slug -> slug
	counts    btree.Map[string, int]     // (tenant, kind) -> number of documents
	staged    btree.Map[string, *Staged] // path -> its change in the open stage
}

// treesOf returns the trees of a state.
//
// The compiler instantiates btree.Map again in every package that can reach it through the fields
// or methods of [Image], which takes almost two seconds per package. That is why the state holds
// the trees in an interface, why treesOf is not a method, and why small exported functions that
// use the trees are marked go:noinline.
func treesOf(s *state) *trees {
	if s.trees == nil {
		s.trees = new(trees)
	}
	return s.trees.(*trees)
}

// fork copies the trees in constant time, and marks the nodes of t as shared.
func (t *trees) fork() *trees {
	return &trees{
		docs:      *t.docs.Copy(),
		scopeUses: *t.scopeUses.Copy(),
		traits:    *t.traits.Copy(),
		issuers:   *t.issuers.Copy(),
		addresses: *t.addresses.Copy(),
		expiries:  *t.expiries.Copy(),
		counts:    *t.counts.Copy(),
		staged:    *t.staged.Copy(),
	}
}
