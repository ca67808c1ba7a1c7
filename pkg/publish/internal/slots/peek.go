package slots

import (
	"encoding/json"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadMarker decodes a marker's newest valid record into v. It never writes, so it is safe to use on
// another node's data directory. whole is false if one of the two records is corrupt, in which case
// v may not be the latest record. The error wraps os.ErrNotExist if the file is missing, and has
// CodeIntegrity if both records are corrupt.
func ReadMarker(path string, v any) (whole bool, err error) {
	fd, err := disk.OpenFile(unix.AT_FDCWD, path, unix.O_RDONLY)
	if err != nil {
		return false, fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(fd)
	b := make([]byte, Size+1)
	n, err := disk.ReadAll(fd, b)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", path, err)
	}

	var body json.RawMessage
	if _, _, ok := Newest(b[:n], &body); !ok || n != Size || json.Unmarshal(body, v) != nil {
		return false, store.Errorf(store.CodeIntegrity, "%s is damaged: neither of its two records can be read", path)
	}
	return Sound(b[:n]), nil
}
