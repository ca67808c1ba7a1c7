package publish

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
	"github.com/cpctl/cpctl/pkg/store"
)

// Values of [MarkerRecord.State].
const (
	StateIntent = "intent" // the files are being updated to Index
	StateDone   = "done"   // the files are complete as of Index

	// StateWithdrawn means that the files must not be used, because they do not reflect the cluster's
	// state. The boot ID is cleared along with it, so that older readers, which do not know this value,
	// also reject the files.
	StateWithdrawn = "withdrawn"
)

// appliedName is the name of the marker file, the only file in data/ that is not a document.
const appliedName = ".applied"

// MarkerRecord is the record in data/.applied, which describes the state in the published files. The files
// are not synced to disk, so the record is valid only until the machine reboots. BootID identifies
// the boot during which it was written.
type MarkerRecord struct {
	State     string `json:"state"`
	Index     uint64 `json:"index"`    // last log entry included in the files
	Term      uint64 `json:"term"`     // Raft term of the published image
	Revision  uint64 `json:"revision"` // revision of the published image
	Digest    string `json:"digest"`   // store.Image.DataDigest
	ClusterID string `json:"cluster_id"`
	BootID    string `json:"boot_id"` // /proc/sys/kernel/random/boot_id
}

// ReadApplied reads the marker file in dataDir, which is the path of data/. The error has
// CodeNotFound if the file does not exist, and CodeIntegrity if it is corrupt.
func ReadApplied(dataDir string) (MarkerRecord, error) {
	path := dataDir + "/" + appliedName
	fd, err := disk.OpenFile(unix.AT_FDCWD, path, unix.O_RDONLY)
	if errors.Is(err, unix.ENOENT) {
		return MarkerRecord{}, store.Errorf(store.CodeNotFound, "%s does not exist", path)
	}
	if err != nil {
		return MarkerRecord{}, fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(fd)
	var a MarkerRecord
	_, _, ok, err := slots.Open(disk.Real{}, fd, &a)
	if err != nil {
		return MarkerRecord{}, fmt.Errorf("read %s: %w", path, err)
	}
	if !ok {
		return MarkerRecord{}, store.Errorf(store.CodeIntegrity, "%s contains no valid record", path)
	}
	return a, nil
}

// openApplied opens a tree's marker file. It returns a nil file if the marker is missing or
// unusable. The boolean result reports whether the marker contains a valid record.
func openApplied(t *tree) (*slots.File, record, bool, error) {
	fd, err := disk.OpenFile(t.fd, appliedName, unix.O_RDWR)
	if err != nil {
		return nil, record{}, false, nil // missing or not a regular file; it will be recreated
	}

	var a record
	m, size, ok, err := slots.Open(t.sys, fd, &a)
	if err == nil {
		err = t.perm.apply(t.sys, fd, t.perm.file)
	}
	// After a power failure, the file may exist without its initial blank slots. Such a file is
	// unusable, because a write would repair only one of the two slots.
	if err != nil || size != slots.Size || (!ok && m.Damaged) {
		unix.Close(fd)
		return nil, record{}, false, err
	}
	return m, a, ok, nil
}

// createApplied creates an empty marker file in a tree.
func createApplied(t *tree) (*slots.File, error) {
	fd, scratch, err := t.work.tempFile(t.perm, slots.Blank())
	if err != nil {
		return nil, err
	}
	if err := t.moveIntoPlace(scratch, t.fd, appliedName, true); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return slots.New(t.sys, fd), nil
}
