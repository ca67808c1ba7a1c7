package reader

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// ErrMissed means that the list of changes since a marker is no longer available. The caller must
// read all documents again.
var ErrMissed = errors.New("the list of changes is no longer available")

// Ref identifies a document. Kind is tenant, client, scope or keyset, and Name is the client ID or
// scope name. The platform's own keyset has the Tenant "global".
type Ref struct{ Kind, Tenant, Name string }

// Changes returns the documents that have changed since a marker, and the current marker. The list
// includes deleted documents, for which a read returns [ErrNotFound]. It may also contain
// duplicates and documents whose content is unchanged. Changes returns [ErrMissed] after a restore,
// or if more documents have changed than the node keeps track of (about 500).
//
// Use [Reader.View] to obtain the first marker:
//
//	m, err := r.View(loadAll)
//	for {
//		next, err := r.Changed(ctx, m)
//		...
//		changed, next, err := r.Changes(m)
//	}
func (r *Reader) Changes(since Marker) ([]Ref, Marker, error) {
	d, rec, err := r.open()
	if err != nil {
		return nil, since, err
	}
	defer d.close()
	// With equal values of Skipped, a list of whole tenants counts as missed.
	changed, ok := r.changes(d, appliedRecord{inode: since.inode, Changes: since.changes, Skipped: rec.Skipped}, rec)
	if !ok {
		return nil, rec.toMarker(), ErrMissed
	}
	return changed, rec.toMarker(), nil
}

// changesSize is the size of data.changes, a ring buffer with the paths of changed documents, one
// per line. The nth byte ever written is stored at offset n % changesSize.
const changesSize = 64 << 10

// kindAll is the kind of a Ref that stands for all documents of a tenant, including its keys.
const kindAll = "all"

// changes returns the documents that changed between two records of the marker file. ok is false if
// the list of changes is no longer available.
func (r *Reader) changes(d dir, before, now appliedRecord) (all []Ref, ok bool) {
	// The list continues in a new data/ only if the node has listed the tenants that differ in it.
	sameList := before.inode == now.inode || before.Skipped < now.Skipped
	if before.Changes == 0 || !sameList {
		return nil, false
	}
	from, to := before.position(), now.position()
	if from > to || to-from > changesSize/2 {
		return nil, false
	}
	if from == to {
		return nil, true
	}

	text, ok := readRing(r.data+".changes", from, to)
	if !ok {
		return nil, false
	}

	// The node may have written more to the ring buffer during the read. The text is reliable only if
	// the node's write position is still less than half the buffer size past the offset from.
	after, err := d.applied()
	if err != nil || after.position()-from > changesSize/2 {
		return nil, false
	}

	for line := range strings.Lines(text) {
		if ref, ok := refOf(strings.TrimSuffix(line, "\n")); ok {
			all = append(all, ref)
		}
	}
	return all, true
}

// readRing returns the text between two positions of the ring buffer in a file.
func readRing(path string, from, to uint64) (text string, ok bool) {
	ring, err := os.Open(path)
	if err != nil {
		return "", false
	}
	defer ring.Close()
	if info, err := ring.Stat(); err != nil || info.Size() != changesSize {
		return "", false
	}

	b, start := make([]byte, to-from), from%changesSize
	beforeEnd := min(to-from, changesSize-start)
	if _, err = ring.ReadAt(b[:beforeEnd], int64(start)); err == nil {
		_, err = ring.ReadAt(b[beforeEnd:], 0)
	}
	// A ring that has just been created again has only zeros, and the marker may not reveal that yet.
	return string(b), err == nil && !slices.Contains(b, 0)
}

// refOf parses a path relative to data/ into a document reference.
func refOf(path string) (ref Ref, ok bool) {
	part := strings.Split(path, "/")
	inTenantDir := len(part) == 3 && part[0] == "tenants"
	inTenantSubdir := len(part) == 4 && part[0] == "tenants"
	switch {
	case inTenantDir && part[2] == "tenant.json":
		return Ref{kinds.Tenant, part[1], ""}, true
	case inTenantDir && part[2] == "":
		return Ref{kindAll, part[1], ""}, true
	case len(part) == 3 && part[0] == "keys":
		return Ref{kinds.Keyset, part[1], ""}, true
	case !inTenantSubdir:
		return ref, false
	case part[2] != "clients" && part[2] != "scopes":
		return ref, false
	}

	file, ok := strings.CutSuffix(part[3], ".json")
	name, legal := unescape(file)
	return Ref{strings.TrimSuffix(part[2], "s"), part[1], name}, ok && legal
}
