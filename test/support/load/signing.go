package load

import (
	"bytes"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// keysets holds three consecutive reads: the keyset, the JWKS, and the keyset
// again. A missing file is nil.
type keysets [3][]byte

// verify checks that every key read from a tenant's keyset is also in its JWKS from then on.
// It reads the files repeatedly, and compares them whenever they have changed.
func (r *Reader) verify(tenant string, times int) {
	var was keysets
	for range times {
		if !r.ready() {
			return
		}
		asked := r.Ledger.restores()
		if _, err := r.applied(); err != nil {
			return // checkDoc reports this error
		}
		settled := r.Ledger.published(r.done)
		var is keysets
		for i, path := range []string{store.KeysetPath(tenant), store.JWKSPath(tenant), store.KeysetPath(tenant)} {
			is[i], _ = r.read(path) // checkDoc reports read errors
		}
		if slices.EqualFunc(is[:], was[:], bytes.Equal) {
			continue
		}
		was = is
		r.compare(tenant, is, settled && r.Ledger.restores() == asked)
	}
}

// compare checks a tenant's keyset against its JWKS. settled means that no
// restore overlapped the reads; a restore may remove keys that are in use.
func (r *Reader) compare(tenant string, is keysets, settled bool) {
	first := r.keyset(tenant, is[0])
	if first == nil {
		return
	}
	r.memory.signs(r.Ledger, first)
	var published map[string]bool
	if is[1] != nil {
		set := r.validate(store.JWKSPath(tenant), is[1])
		if set == nil {
			return
		}
		published = set.published
	}
	// The comparison is valid only if the same tenant existed throughout.
	second := r.keyset(tenant, is[2])
	if !settled || second == nil || second.CreateRevision != first.CreateRevision || second.Revision < first.Revision {
		return
	}
	r.Signed++
	if kid := r.memory.unpublished(tenant, published, time.Now()); kid != "" {
		r.Ledger.Findings.Add(Torn, "%s: key %s of %s is in use, as its keyset said at revision %d or before; the public set, read later, does not have it (%d keys)",
			r.Name, kid, tenant, first.Revision, len(published))
	}
}

// keyset validates and decodes a keyset. It returns nil if the file was missing
// or invalid.
func (r *Reader) keyset(tenant string, b []byte) *store.Keyset {
	if b == nil {
		return nil
	}
	d := r.validate(store.KeysetPath(tenant), b)
	if d == nil {
		return nil
	}
	return d.keyset
}
