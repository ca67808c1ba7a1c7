// Package snapshot writes a whole state as an archive, for raft and for operators, and
// reads an archive back into an image. It also compares two images. Package publish
// writes a state as files below data/.
//
// An archive is a gzip stream of a tar stream of regular files:
//
//	manifest.json                 first: description of the archive
//	tenants/...                   documents, sorted by path
//	keys/...                      documents, sorted by path
//	system/...                    documents, sorted by path
//	system/counters.json          revision, time, level, sequence, horizon
//	system/stage/<path>           staged documents, sorted by path
//	system/stage-deletions.txt    paths that the open stage deletes, one a line, sorted;
//	                              only if there are any
//	system/requests.jsonl         the request table, one record a line
//	SHA256SUMS                    last: sha256sum(1) lines of all other members
//
// Equal states have equal archives. All members have time 0, owner 0 and mode 0600.
// This package writes the tar headers itself (tar.go), so that they do not depend on
// the release of Go. A name of more than 100 bytes has a PAX record. The gzip level is
// 1, and the compressor gets blocks of a fixed size.
//
// Read refuses every archive that is not exactly of this form, and works within limits.
// If the head says that a newer build has written the archive, Read still checks
// its sums before it reports that. Within format version 1 a later build may add fields
// to the head and nothing else. A change of documents or members needs a higher
// level or major version.
//
// Write refuses a state whose archive Read would refuse.
//
// Archives for operators also have an HMAC in the manifest, which proves their origin: see
// [WriteAuthenticated] and [Check]. Raft snapshots have none.
package snapshot

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// FormatVersion is the version of the archives that [Write] writes.
const FormatVersion = "1.0"

// formatMajor is the only major format version that this build can read.
const formatMajor = 1

// kind is the kind in the head.
const kind = "snapshot"

// Manifest is the head of an archive, the member manifest.json: it says what the archive has.
// It is no manifest as people write and apply it.
type Manifest struct {
	FormatVersion string       `json:"format_version"`
	Kind          string       `json:"kind"` // "snapshot"
	Level         uint32       `json:"level"`
	ClusterID     string       `json:"cluster_id"`
	Index         uint64       `json:"index"` // last applied command or configuration entry of raft
	Term          uint64       `json:"term"`  // of that entry
	Revision      uint64       `json:"revision"`
	CreatedAt     store.Time   `json:"created_at"` // time of the last command; null before the first
	Counts        store.Counts `json:"counts"`
	Digest        string       `json:"digest"`       // of tenants/ and keys/, 64 hex digits
	StateDigest   string       `json:"state_digest"` // of everything replicated
	SealKeyIDs    []string     `json:"seal_key_ids"` // see SealKeyIDs

	// HMACKeyID and HMAC are set by [WriteAuthenticated]. Only [Check] tells whether they are valid.
	HMACKeyID string `json:"hmac_key_id,omitempty"` // id of the cluster key
	HMAC      string `json:"hmac,omitempty"`        // 64 hex digits
}

// ManifestOf returns the head for the archive of an image.
func ManifestOf(img *store.Image, clusterID string) Manifest {
	c := img.Counters()
	return Manifest{
		FormatVersion: FormatVersion, Kind: kind,
		Level: c.Level, ClusterID: clusterID, Index: img.Index, Term: img.Term,
		Revision: c.Revision, CreatedAt: c.Time, Counts: img.Counts(),
		Digest: img.DataDigest(), StateDigest: img.StateDigest(), SealKeyIDs: SealKeyIDs(img),
	}
}

// encodeMember encodes a JSON member that is not a document.
func encodeMember(v any) ([]byte, error) {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return nil, err
	}
	return append(b, '\n'), nil
}

// decodeMember is the inverse of encodeMember. It accepts only the form that
// encodeMember writes.
func decodeMember(b []byte, v any) error {
	if err := json.Unmarshal(b, v); err != nil {
		return err
	}

	again, err := encodeMember(v)
	if err != nil {
		return err
	}
	if !bytes.Equal(again, b) {
		return fmt.Errorf("is not in canonical form")
	}
	return nil
}

// firstDifference returns the name of the first field that differs from the actual
// content of the archive, or "".
func (m *Manifest) firstDifference(found *Manifest) string {
	for _, f := range []struct {
		name  string
		equal bool
	}{
		{"level", m.Level == found.Level},
		{"revision", m.Revision == found.Revision},
		{"created_at", m.CreatedAt == found.CreatedAt},
		{"counts", m.Counts == found.Counts},
		{"digest", m.Digest == found.Digest},
		{"state_digest", m.StateDigest == found.StateDigest},
		{"seal_key_ids", slices.Equal(m.SealKeyIDs, found.SealKeyIDs)},
	} {
		if !f.equal {
			return f.name
		}
	}

	return ""
}

// checkClusterID checks that an id is short and has only visible characters.
func checkClusterID(id string) error {
	if len(id) > 128 {
		return fmt.Errorf("cluster id of %d bytes", len(id))
	}

	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return fmt.Errorf("cluster id %q is not visible ASCII", id)
		}
	}

	return nil
}

// damaged returns an *store.Error of CodeIntegrity with one line. The result is an
// interface, so that it is never a typed nil.
func damaged(format string, args ...any) error {
	return store.Errorf(store.CodeIntegrity, "%s", oneLine(fmt.Sprintf(format, args...)))
}

// oneLine puts a message on one line and shortens it, because it may quote untrusted
// text.
func oneLine(s string) string {
	const most = 400
	s = strings.Join(strings.Fields(strings.ToValidUTF8(s, "?")), " ")
	if len(s) > most {
		s = strings.ToValidUTF8(s[:most], "") + "..."
	}
	return s
}
