package publish

import (
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
)

// Marker is a file that holds one small record and is updated in place. Only Sync and Close flush it
// to disk.
type Marker = slots.Marker

// OpenMarker opens the marker at path and decodes its newest valid record into v. If the file is
// missing, OpenMarker creates it with the record v and syncs it; the directory must exist. The error
// has CodeIntegrity if both records are corrupt.
func OpenMarker(fs disk.FS, path string, v any) (*Marker, error) {
	return slots.OpenMarker(fs, path, v)
}

// ReadMarker decodes a marker's newest valid record into v, without modifying the file. whole is
// false if one of the two records is corrupt, in which case v may not be the latest record. The
// error wraps os.ErrNotExist if the file is missing, and has CodeIntegrity if both records are
// corrupt.
func ReadMarker(path string, v any) (whole bool, err error) { return slots.ReadMarker(path, v) }
