package load

import (
	"fmt"
	"maps"
	"time"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// memory is the newest state that a reader has seen. Later reads must not be
// older.
type memory struct {
	index, revision uint64 // the values in the .applied file
	docs            map[string]observation
	keys            map[string]signing // by tenant
}

// observation is the newest version of a document that a reader has seen.
type observation struct {
	revision uint64
	sum      store.Digest
	floor    uint64 // minimum cluster revision that this version implies
	restore  int    // number of the last restore that reverted it
	gone     bool   // it was missing at the last read
}

// signing has the keys that a signer has read from a tenant's keyset.
type signing struct {
	create uint64 // create revision, which detects a recreated tenant
	floor  uint64
	until  map[string]store.Time // for each kid, the time until which its tokens must verify; 0 if unlimited
}

func newMemory() *memory {
	return &memory{docs: map[string]observation{}, keys: map[string]signing{}}
}

// applied records the content of .applied, and returns a message if it went
// backward.
func (m *memory) applied(a publish.MarkerRecord) (violation string) {
	if a.Index < m.index || a.Revision < m.revision {
		return fmt.Sprintf(".applied went back to index %d at revision %d; it was at %d and %d", a.Index, a.Revision, m.index, m.revision)
	}
	m.index, m.revision = a.Index, a.Revision
	return ""
}

// there records that a version of a document was read, and returns a message if it is older
// than a previous one. Each restore may revert the document once.
func (m *memory) there(l *Ledger, path string, revision uint64, sum store.Digest) (b Breach, violation string) {
	s, known := m.docs[path]
	switch {
	case !known, revision > s.floor:
		m.docs[path] = observation{revision: revision, sum: sum, floor: revision, restore: s.restore}
		return 0, ""
	case revision == s.revision && !s.gone && sum == s.sum:
		return 0, ""
	}
	// A restore keeps the archived revision even if it has to omit a secret that was revoked since. A reader
	// that missed the revocation then sees other bytes at the same revision.
	if r := l.restored(path, revision, s.restore); r != nil {
		m.docs[path] = observation{revision: revision, sum: sum, floor: max(s.floor, r.after), restore: r.number}
		return 0, ""
	}
	if revision == s.revision && !s.gone {
		return Torn, fmt.Sprintf("%s changed its bytes and stayed at revision %d", path, revision)
	}
	if s.gone {
		return Backward, fmt.Sprintf("%s came back at revision %d after it was gone from %d", path, revision, s.revision)
	}
	return Backward, fmt.Sprintf("%s went back from revision %d (the state was at %d) to %d", path, s.revision, s.floor, revision)
}

// absent records that a document is missing, and returns a message if no
// request explains that.
func (m *memory) absent(l *Ledger, path string) (violation string) {
	s, known := m.docs[path]
	if !known || s.gone {
		return ""
	}
	if !l.mayBeGone(path, s.floor) {
		return fmt.Sprintf("%s was there at revision %d and is gone; nobody has asked for that: %s", path, s.revision, l.describeRemovals(path))
	}
	s.gone = true
	m.docs[path] = s
	return ""
}

// signs records the keys of a keyset that are not revoked. It forgets earlier
// keys if the tenant was recreated or restored.
func (m *memory) signs(l *Ledger, ks *store.Keyset) {
	s := m.keys[ks.Tenant]
	if s.create != ks.CreateRevision || ks.Revision < s.floor || l.crossed(s.floor, ks.Revision) {
		s = signing{create: ks.CreateRevision}
	}
	s.floor, s.until = ks.Revision, maps.Clone(s.until)
	if s.until == nil {
		s.until = map[string]store.Time{}
	}
	for _, k := range ks.Keys {
		if k.State != store.KeyRevoked {
			s.until[k.KID] = k.VerifyUntil
		}
	}
	m.keys[ks.Tenant] = s
}

// unpublished returns the ID of a key that verifiers need but the JWKS lacks,
// or "".
func (m *memory) unpublished(tenant string, published map[string]bool, now time.Time) (kid string) {
	for kid, until := range m.keys[tenant].until {
		if !published[kid] && (until == 0 || until > store.TimeOf(now)) {
			return kid
		}
	}
	return ""
}
