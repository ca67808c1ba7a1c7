package diskspace

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
)

// ErrLog is wrapped by errors that leave the log unwritable.
var ErrLog = errors.New("the Raft log cannot be written")

// Explain wraps err, which occurred in dir, in a class such as [ErrLog] and adds a hint for the
// operator. A [*store.Error], such as one for corruption, keeps its own code and hint.
func Explain(class, err error, dir string) error {
	if _, ok := errors.AsType[*store.Error](err); ok {
		return fmt.Errorf("%w: %w", class, err)
	}

	var hint string
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT), isFull(dir):
		hint = fmt.Sprintf("all acknowledged changes are in the log; free some space on the disk that holds %s, then restart the node", dir)
	case errors.Is(err, unix.EROFS):
		hint = fmt.Sprintf("the file system of %s is read-only (check the kernel log); make it writable, then restart the node", dir)
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		hint = fmt.Sprintf("make the user that runs the node the owner of %s and its contents", dir)
	default:
		hint = fmt.Sprintf("check the disk that holds %s and the kernel log, then restart the node;\n"+
			"if the disk has failed, remove the node (cpctl cluster remove), move the contents of its data directory aside, and join it again", dir)
	}

	return fmt.Errorf("%w: %w", class, store.Errorf(store.CodeInternal, "%v", err).WithHint("%s", hint))
}

// isFull reports whether dir's disk is full. It is needed because bbolt hides some system errors.
func isFull(dir string) bool {
	free, total := Space(dir)
	return total > 0 && free < 16<<10
}

// ExplainDir adds a hint to an error from opening a data directory on a read-only file system. If
// the log is read-only too, the result wraps [ErrLog].
func ExplainDir(err error, path string) error {
	if !errors.Is(err, unix.EROFS) {
		return err
	}

	log := filepath.Join(path, "raft") // raft/ may be on a different file system
	if _, statErr := os.Stat(log); statErr != nil {
		log = path
	}
	if unix.Access(log, unix.W_OK) == unix.EROFS {
		return Explain(ErrLog, err, log)
	}
	return store.Errorf(store.CodeInternal, "the data directory %s cannot be written: %v", path, err).
		WithHint("the node keeps its socket and files in this directory; check the kernel log to see why the directory is read-only, make it writable, then restart the node")
}

// ExplainGroup adds a hint to an error from changing the group of the published files. Only root
// may assign files to a group that it does not belong to.
func ExplainGroup(err error, gid int) error {
	if gid <= 0 || !errors.Is(err, unix.EPERM) {
		return err
	}
	return store.Errorf(store.CodeInvalid, "--files-group: not permitted to assign files to group %d", gid).
		WithHint("add the user that runs the node to the group, then start the node from a new login session")
}

// Space returns the free and total bytes of the disk that holds dir, or zeros if they are unknown.
func Space(dir string) (free, total uint64) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return 0, 0
	}
	return s.Bavail * uint64(s.Bsize), s.Blocks * uint64(s.Bsize)
}
