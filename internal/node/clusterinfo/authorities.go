package clusterinfo

import (
	"slices"
	"sync/atomic"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// authorities caches the CA IDs from the cluster record whose digest is sum.
type authorities struct {
	sum store.Digest
	ids []string
}

// lastAuthorities saves parsing the CAs for every request over TLS. Like [lastNodes], it is keyed by
// the content of the record.
var lastAuthorities atomic.Pointer[authorities]

// HasAuthority reports whether id is the [pki.AuthorityID] of the cluster's CA, or during a rotation,
// of its next or previous one.
func HasAuthority(img *store.Image, id string) bool {
	doc := img.Get(applier.ClusterPath)
	if doc == nil {
		return false
	}
	known := lastAuthorities.Load()
	if known == nil || known.sum != doc.Sum {
		known = &authorities{sum: doc.Sum}
		f := ClusterInfo(img)
		for _, ca := range []string{f.CA, f.NextCA, f.OldCA} {
			if ca != "" {
				known.ids = append(known.ids, pki.AuthorityID([]byte(ca)))
			}
		}
		lastAuthorities.Store(known)
	}
	return slices.Contains(known.ids, id)
}
