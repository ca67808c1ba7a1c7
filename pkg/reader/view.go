package reader

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// Retry limits for a view that overlaps with an update. Writing a file takes less than a
// millisecond, so updates usually finish quickly.
const (
	maxTries       = 5
	maxSwaps       = 100                  // replacements of data/ that View tolerates before failing
	settleTimeout  = 5 * time.Millisecond // how long each attempt waits for an update to finish
	settleInterval = 200 * time.Microsecond
)

// Marker identifies a version of the published files. Equal markers refer to the same files.
type Marker struct {
	ClusterID string
	Index     uint64 // Raft log index, as in --min-index and the "index" field of responses
	Revision  uint64 // revision of the state; no document has a higher one
	Digest    string // digest of all documents, as in "cpctl cluster status -o json"
	Settled   bool   // true if no update was in progress

	sequence, inode, changes uint64
}

func (r appliedRecord) toMarker() Marker {
	return Marker{ClusterID: r.ClusterID, Index: r.Index, Revision: r.Revision, Digest: r.Digest,
		Settled: r.State == stateDone, sequence: r.sequence, inode: r.inode, changes: r.Changes}
}

// Marker returns the marker of the current files.
func (r *Reader) Marker() (Marker, error) {
	d, rec, err := r.open()
	if err != nil {
		return Marker{}, err
	}
	d.close()
	return rec.toMarker(), nil
}

// View is an open handle to data/. It is valid only until the function passed to [Reader.View]
// returns.
type View struct{ dir dir }

// View calls fn with a view of the files. If the files change during the call, View calls fn again,
// for up to five attempts, so fn must discard any results of an earlier call.
//
// If the returned marker is settled, everything that the last call read comes from the same
// revision, and any document that it did not find does not exist. Otherwise the files changed during
// every attempt. Each document is still complete, but they may come from different revisions.
//
// View returns the error from fn, or an error that explains why the files cannot be read.
func (r *Reader) View(fn func(*View) error) (m Marker, err error) {
	for try, swapped := 0, 0; try < maxTries && swapped < maxSwaps; {
		var again bool
		m, again, err = r.viewOnce(fn)
		if !again {
			return m, err
		}

		// Attempts that fail because data/ was replaced are counted separately, up to maxSwaps.
		if errors.Is(err, errSwappedOut) {
			swapped++
		} else {
			try++
		}
	}
	return m, err
}

// errSwappedOut indicates that data/ was replaced during a read. Callers outside the package see it
// only after the retries are exhausted.
var errSwappedOut = notReady("data/ was replaced repeatedly while it was being read")

// viewOnce calls fn once. again is true if the files changed or data/ was replaced during the call.
func (r *Reader) viewOnce(fn func(*View) error) (m Marker, again bool, err error) {
	d, before, err := r.open()
	if err != nil {
		return Marker{}, false, err
	}
	defer d.close()
	for end := time.Now().Add(settleTimeout); before.State != stateDone && time.Now().Before(end); {
		time.Sleep(settleInterval)
		before, err = d.applied()
		if err != nil {
			return Marker{}, true, errSwappedOut
		}
	}

	m = before.toMarker()
	v := &View{d}
	err = fn(v)
	v.dir = d.invalid() // fn may have retained v
	after, markerErr := d.applied()
	if markerErr != nil {
		return Marker{}, true, errSwappedOut
	}
	if !m.Settled || after != before {
		m.Settled = false
		return m, true, err
	}
	return m, false, err
}

// list returns the sorted names of the documents in a directory. name converts a file name to a
// document name, and returns false for files to skip.
func (v *View) list(path string, name func(file string) (string, bool)) ([]string, error) {
	files, err := v.dir.list(path)
	if err != nil {
		return nil, err
	}

	names := make([]string, 0, len(files))
	for _, f := range files {
		if n, ok := name(f); ok {
			names = append(names, n)
		}
	}

	slices.Sort(names)
	return names, nil
}

// listDocuments returns the names of a tenant's clients or scopes. Their directory exists only if
// it contains at least one document.
func (v *View) listDocuments(tenant, kind string) ([]string, error) {
	if !isSlug(tenant) {
		return nil, notFound("tenant", tenant)
	}

	names, err := v.list("tenants/"+tenant+"/"+kind, func(file string) (string, bool) {
		file, ok := strings.CutSuffix(file, ".json")
		name, legal := unescape(file)
		return name, ok && legal
	})
	if errors.Is(err, fs.ErrNotExist) {
		_, err = v.Tenant(tenant) // distinguish an empty list from a missing tenant
		return []string{}, err
	}
	return names, err
}
