package store

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store/internal/requests"
)

// state holds all replicated data.
//
// Its maps are copy-on-write B-trees: the first write to a tree node copies that node. A copy of a
// state can therefore be modified without a lock while other goroutines read the original.
type state struct {
	trees    any // always a *trees; see [treesOf]
	requests requests.Table

	counters    Counters
	dataDigest  Digest // covers the documents under tenants/ and keys/
	stateDigest Digest // covers every document, staged document and request record
	stageBytes  int64  // size of the staged documents
}

// Counters holds the replicated values that are not stored in any document.
type Counters struct {
	Revision uint64 `json:"revision"` // revision of the last command that changed an object
	Time     Time   `json:"time"`     // time of the last command
	Level    uint32 `json:"level"`    // the cluster level; see package mutation
	Sequence uint64 `json:"sequence"` // sequence number of the next request record
	Horizon  Time   `json:"horizon"`  // records of requests older than this may have been dropped
}

// Image is the state at one log index. It is immutable, so readers need no lock.
type Image struct {
	state
	Index uint64 // index of the last applied command or configuration entry
	Term  uint64 // term of that entry
}

// NewImage returns the empty state before the first log entry.
//
//go:noinline
func NewImage() *Image { return &Image{state: state{trees: new(trees)}} }

// Counters returns the counters of the image.
func (m *Image) Counters() Counters { return m.counters }

// Revision returns the revision of the last change.
func (m *Image) Revision() uint64 { return m.counters.Revision }

// Get returns the document at a path, or nil.
func (s *state) Get(path string) *Doc {
	d, _ := treesOf(s).docs.Get(path)
	return d
}

// Scan yields the documents whose path begins with prefix, sorted by path.
func (s *state) Scan(prefix string) iter.Seq[*Doc] { return s.ScanFrom(prefix, prefix) }

// ScanFrom is like Scan but skips paths that sort before start.
//
//go:noinline
func (s *state) ScanFrom(prefix, start string) iter.Seq[*Doc] {
	return func(yield func(*Doc) bool) {
		treesOf(s).docs.Ascend(start, func(path string, d *Doc) bool {
			return strings.HasPrefix(path, prefix) && yield(d)
		})
	}
}

// DataDigest returns the digest of the documents under tenants/ and keys/.
func (s *state) DataDigest() string { return s.dataDigest.String() }

// DataSum returns DataDigest as a [Digest].
func (s *state) DataSum() Digest { return s.dataDigest }

// DigestOf returns the combined digest of the documents at the given paths. It changes when any of
// them is created, updated or deleted.
func (s *state) DigestOf(paths []string) string {
	var sum Digest
	for _, path := range paths {
		if d := s.Get(path); d != nil {
			sum.add(d.Sum)
		}
	}
	return sum.String()
}

// StateDigest returns the digest of all replicated data. Nodes that applied the same log have the
// same digest.
func (s *state) StateDigest() string { return s.StateSum().String() }

// Counts holds the number of objects of each kind. Keys excludes revoked keys.
type Counts struct {
	Tenants int `json:"tenants"`
	Clients int `json:"clients"`
	Scopes  int `json:"scopes"`
	Keys    int `json:"keys"`
}

// Counts returns the totals across all tenants.
func (s *state) Counts() Counts {
	total := func(kind string) int { n, _ := treesOf(s).counts.Get(indexKey("", kind)); return n }
	return Counts{
		Tenants: total(kinds.Tenant),
		Clients: total(kinds.Client),
		Scopes:  total(kinds.Scope),
		Keys:    total(kinds.Key),
	}
}

// Count returns the number of a tenant's objects of one kind: "client", "scope", or "registered"
// for self-registered clients.
func (s *state) Count(slug, kind string) int {
	n, _ := treesOf(s).counts.Get(indexKey(slug, kind))
	return n
}

// UsersOf yields the paths of the tenant's clients and scopes that refer to a scope. Unless the
// scope is unused, it scans the tenant's documents. The query is too rare to justify an index that
// every write would have to update.
//
//go:noinline
func (s *state) UsersOf(slug, scope string) iter.Seq[string] {
	return func(yield func(string) bool) {
		left, _ := treesOf(s).scopeUses.Get(indexKey(slug, scope))
		if left == 0 {
			return
		}
		for d := range s.Scan("tenants/" + slug + "/") {
			if !slices.Contains(d.scopes(), scope) {
				continue
			}
			left--
			if !yield(d.Path) || left == 0 {
				return
			}
		}
	}
}

// IssuerOf returns the slug of the tenant that has the given issuer.
func (s *state) IssuerOf(issuer string) (slug string, ok bool) { return treesOf(s).issuers.Get(issuer) }

// NextExpiry returns the tenant whose retiring key expires first, and the expiry time.
func (s *state) NextExpiry() (slug string, at Time, ok bool) {
	k, slug, ok := treesOf(s).expiries.Min()
	if !ok {
		return "", 0, false
	}
	return slug, Time(binary.BigEndian.Uint64([]byte(k[:8]))), true
}

// Overlay returns a private, writable copy of the image, on which the leader validates requests.
// The caller must not call [Tx.Freeze] on it.
func (m *Image) Overlay() *Tx {
	t := &Tx{state: m.state}
	private := *treesOf(&m.state)
	t.trees = &private
	t.requests = m.requests.Overlay()
	return t
}

// Trial is like [Image.Overlay], but the returned Tx discards the documents and records written to
// it. It is faster, and sufficient for validating the last mutation of a command.
func (m *Image) Trial() *Tx {
	t := m.Overlay()
	t.discard = true
	return t
}

// indexKey joins the parts of an index key with zero bytes, which no part contains.
func indexKey(parts ...string) string { return strings.Join(parts, "\x00") }

// TenantUID returns the uid of the tenant that has the slug in this state, or "" if there is
// none. A slug can be reused after a deletion or a restore; the uid identifies the tenant.
func (s *state) TenantUID(slug string) string {
	doc := s.Get(TenantPath(slug))
	if doc == nil {
		return ""
	}
	return doc.Head.(*Tenant).UID
}
