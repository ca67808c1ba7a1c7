package mirrorwire

import (
	"math/bits"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// Digests maps the slug of each tenant to the sum of the digests of its documents under tenants/
// and keys/. A tenant without documents has no entry.
type Digests map[string]store.Digest

// DigestsOf computes the digests of an image. It visits every published document but hashes nothing.
func DigestsOf(img *store.Image) Digests {
	digests := Digests{}
	for _, prefix := range []string{"keys/", "tenants/"} {
		for doc := range img.Scan(prefix) {
			digests.Replace(nil, doc)
		}
	}
	return digests
}

// Replace updates the digests for one changed document. old is nil if the document is new, and
// next is nil if it was deleted.
func (d Digests) Replace(old, next *store.Doc) {
	var slug string
	var delta store.Digest
	if next != nil {
		slug, delta = TenantOf(next.Path), next.Sum
	}
	if old != nil {
		slug, delta = TenantOf(old.Path), subtract(delta, old.Sum)
	}

	if sum := Add(d[slug], delta); sum == (store.Digest{}) {
		delete(d, slug)
	} else {
		d[slug] = sum
	}
}

// Sum returns the digest of all documents of the given tenants.
func (d Digests) Sum(slugs []string) store.Digest {
	var sum store.Digest
	for _, slug := range slugs {
		sum = Add(sum, d[slug])
	}
	return sum
}

// TenantOf returns the slug in the path of a published document.
func TenantOf(path string) string {
	_, below, _ := strings.Cut(path, "/")
	slug, _, _ := strings.Cut(below, "/")
	return slug
}

// Prefixes returns the path prefixes of a tenant's documents.
func Prefixes(slug string) [2]string { return [2]string{"keys/" + slug + "/", "tenants/" + slug + "/"} }

// Add returns the sum of two digests.
func Add(a, b store.Digest) store.Digest {
	var carry uint64
	for i := range a {
		a[i], carry = bits.Add64(a[i], b[i], carry)
	}
	return a
}

func subtract(a, b store.Digest) store.Digest {
	var borrow uint64
	for i := range a {
		a[i], borrow = bits.Sub64(a[i], b[i], borrow)
	}
	return a
}
