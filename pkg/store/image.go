package store

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/requests"
)

// state is everything that is replicated.
//
// Its maps are copy-on-write trees. A copy of a state may be changed while other
// goroutines read the original, without a lock: the first write to a node of a tree
// copies that node.
type state struct {
	trees    any // always a *trees; see [treesOf]
	requests requests.Table

	counters    Counters
	dataDigest  Digest // of the documents below tenants/ and keys/
	stateDigest Digest // of every document, staged document and request
	stageBytes  int64  // size of the staged documents
}

// Counters are the numbers of the state that are in no document.
type Counters struct {
	Revision uint64 `json:"revision"` // of the last command that changed something
	Time     Time   `json:"time"`     // of the last command
	Level    uint32 `json:"level"`    // of rules, see package mutation
	Sequence uint64 `json:"sequence"` // of the next request record
	Horizon  Time   `json:"horizon"`  // requests older than this are forgotten
}

// Image is the state at one log index. It never changes, so reading it needs no lock.
type Image struct {
	state
	Index uint64 // last command or configuration entry applied
	Term  uint64 // of that entry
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

// ScanFrom is Scan without the paths before start.
//
//go:noinline
func (s *state) ScanFrom(prefix, start string) iter.Seq[*Doc] {
	return func(yield func(*Doc) bool) {
		treesOf(s).docs.Ascend(start, func(path string, d *Doc) bool {
			return strings.HasPrefix(path, prefix) && yield(d)
		})
	}
}

// DataDigest returns the digest of the documents below tenants/ and keys/.
func (s *state) DataDigest() string { return s.dataDigest.String() }

// DataSum returns DataDigest as a value.
func (s *state) DataSum() Digest { return s.dataDigest }

// DigestOf returns the digest of the documents at some paths. It changes when one of them
// does, when one is deleted, and when one is created.
func (s *state) DigestOf(paths []string) string {
	var sum Digest
	for _, path := range paths {
		if d := s.Get(path); d != nil {
			sum.add(d.Sum)
		}
	}
	return sum.String()
}

// StateDigest returns the digest of everything replicated. It is equal on nodes that
// applied the same log.
func (s *state) StateDigest() string { return s.StateSum().String() }

// Counts has the number of documents of each kind. Keys are live keys.
type Counts struct {
	Tenants int `json:"tenants"`
	Clients int `json:"clients"`
	Scopes  int `json:"scopes"`
	Keys    int `json:"keys"`
}

// Counts returns the numbers over all tenants.
func (s *state) Counts() Counts {
	total := func(kind string) int { n, _ := treesOf(s).counts.Get(indexKey("", kind)); return n }
	return Counts{Tenants: total("tenant"), Clients: total("client"), Scopes: total("scope"), Keys: total("key")}
}

// Count returns the number of clients or scopes of a tenant, or of its clients that were registered over HTTP.
func (s *state) Count(slug, kind string) int {
	n, _ := treesOf(s).counts.Get(indexKey(slug, kind))
	return n
}

// UsersOf yields the paths of the clients and scopes of a tenant that name a scope. It looks
// at every document of the tenant, unless there is none: an index of all users would take more
// of each change than the few questions are worth.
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

// IssuerOf returns the slug of the tenant with an issuer.
func (s *state) IssuerOf(issuer string) (slug string, ok bool) { return treesOf(s).issuers.Get(issuer) }

// NextExpiry returns the tenant whose retiring key ends first, and its time.
func (s *state) NextExpiry() (slug string, at Time, ok bool) {
	k, slug, ok := treesOf(s).expiries.Min()
	if !ok {
		return "", 0, false
	}
	return slug, Time(binary.BigEndian.Uint64([]byte(k[:8]))), true
}

// Overlay returns a copy of the image that can be changed privately. The leader checks
// requests on it. It must not be frozen.
func (m *Image) Overlay() *Tx {
	t := &Tx{state: m.state}
	private := *treesOf(&m.state)
	t.trees = &private
	t.requests = m.requests.Overlay()
	return t
}

// Trial returns an Overlay that does not keep the documents and records stored in it.
// It is faster, and enough to check a mutation that is the last of its command.
func (m *Image) Trial() *Tx {
	t := m.Overlay()
	t.discard = true
	return t
}

// indexKey joins the parts of an index key with zero bytes, which no part contains.
func indexKey(parts ...string) string { return strings.Join(parts, "\x00") }
