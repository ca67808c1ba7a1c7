//go:build unix

package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// open opens the log files. If the current file ends in an incomplete line, open truncates it and
// logs that. It reads only the tail of the file, so its cost does not grow with the log.
func (l *Log) open() (err error) {
	defer func() {
		if err != nil {
			l.closeFiles()
		}
	}()

	if err := disk.MakeAll(l.opts.Disk, l.opts.Dir); err != nil {
		return err
	}

	l.dirFD, err = disk.Open(l.opts.Dir)
	if err != nil {
		return err
	}

	l.oldFiles, err = listOld(l.opts.Dir)
	if err != nil {
		return err
	}

	l.file, err = disk.OpenFile(l.dirFD, current, unix.O_RDWR)
	if errors.Is(err, unix.ENOENT) {
		err = l.createFile()
	} else if err == nil { // whoever created the file may not have synced its name
		err = disk.SyncNames(l.opts.Disk, l.dirFD)
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: l.Path(), Err: err}
	}
	return l.recover()
}

// createFile creates the current file and syncs the directory.
func (l *Log) createFile() (err error) {
	l.file, err = l.opts.Disk.Create(l.dirFD, current, 0o600)
	if err != nil {
		return err
	}
	return disk.SyncNames(l.opts.Disk, l.dirFD)
}

// recover finds the last valid line and truncates the file after it.
func (l *Log) recover() error {
	var st unix.Stat_t
	if err := unix.Fstat(l.file, &st); err != nil {
		return err
	}

	t, err := readTail(l.file, st.Size)
	if err != nil {
		return err
	}
	l.firstSeq = 0
	l.size = 0
	l.partialLine = false
	l.mustRotate = false
	if l.lastSeq > 0 && !l.endsWithLastLineLocked(t.last) {
		return l.resumeLocked(st.Size)
	}

	l.size = t.end
	l.displacement = "" // the file was moved back, or replaced by an identical copy
	switch {
	case t.last != nil:
		l.lastSeq, l.lastHash = t.last.Seq, t.last.Hash
		l.firstSeq = firstSeqOf(l.file, l.firstSeqAfterOld())
	case len(l.oldFiles) > 0:
		before, err := l.lastOldLine()
		if err != nil { // without that record, its sequence numbers would be used again
			return err
		}
		l.lastSeq, l.lastHash = l.oldFiles[len(l.oldFiles)-1].firstSeq, ""
		if before != nil {
			l.lastSeq, l.lastHash = before.Seq, before.Hash
		}
	default:
		l.lastSeq, l.lastHash = 0, ""
	}

	if t.end == st.Size {
		return nil
	}

	text := fmt.Sprintf("truncated %d bytes after the last complete audit record", st.Size-t.end)
	if kept, err := l.saveCutOff(t.end, st.Size); err != nil {
		return err
	} else if kept != "" {
		text += "; saved them in " + kept
	}
	if err := l.opts.Disk.Truncate(l.file, t.end); err != nil {
		return err
	}

	l.opts.Log.Warn("truncated an incomplete record at the end of the audit log", "file", l.Path(), "bytes", st.Size-t.end)
	return l.writeOwnLine(TypeRecovered, text)
}

// saveCutOff saves the bytes that are about to be truncated, unless they are just a partial line.
// A process crash leaves at most a partial line, but a power failure can leave complete lines that
// break the hash chain, and an operator may want to inspect those.
func (l *Log) saveCutOff(from, to int64) (name string, err error) {
	b := make([]byte, to-from)
	if err := readAt(l.file, b, from); err != nil {
		return "", err
	}
	if !slices.Contains(b, '\n') {
		return "", nil
	}

	name = fmt.Sprintf("cut-%012d", l.lastSeq)
	return name, disk.Save(l.opts.Disk, filepath.Join(l.opts.Dir, name), b)
}

// firstSeqAfterOld returns the sequence number that follows the rotated files. It is the fallback
// when the first line of the current file is unreadable.
func (l *Log) firstSeqAfterOld() uint64 {
	if last, err := l.lastOldLine(); err == nil && last != nil {
		return last.Seq + 1
	}
	return 1
}

// lastOldLine returns the last valid line of the newest rotated file, or nil.
func (l *Log) lastOldLine() (*Line, error) {
	if len(l.oldFiles) == 0 {
		return nil, nil
	}

	f := l.oldFiles[len(l.oldFiles)-1]
	fd, err := disk.OpenFile(l.dirFD, oldName(f.firstSeq), unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	t, err := readTail(fd, f.size)
	return t.last, err
}

// limits returns the maximum size of a single file and of the whole log. diskSize is in bytes, or 0
// if unknown.
func (o *Options) limits(diskSize uint64) (perFile, total int64) {
	total = o.totalBytes
	if diskSize > 0 {
		total = min(total, int64(diskSize/100*totalPercent))
	}
	return max(min(o.fileBytes, total/8), min(o.fileBytes, minFileBytes)), total
}

// rotate renames the current file, creates a new one, and deletes the oldest rotated files if their
// total size exceeds maxOldBytes. It syncs the current file first, so that a crash cannot leave a
// gap in the hash chain.
func (l *Log) rotate(maxOldBytes int64) error {
	if err := l.opts.Disk.Datasync(l.file); err != nil {
		l.failedSyncs.Add(1)
		if !l.mustRotate { // if mustRotate is set, an earlier sync failed too; rotate anyway
			return fmt.Errorf("rotate file: %w", err)
		}
	}

	err := l.opts.Disk.Rename(l.dirFD, current, l.dirFD, oldName(l.firstSeq))
	if err != nil {
		return fmt.Errorf("rotate file: %w", err)
	}

	l.oldFiles = append(l.oldFiles, oldFile{l.firstSeq, l.size})
	l.unusedFDs = append(l.unusedFDs, l.file)
	l.file = -1
	l.firstSeq = 0
	l.size = 0
	l.mustRotate = false
	if err := l.createFile(); err != nil {
		l.closeFiles() // the next write opens the log again
		return fmt.Errorf("create file: %w", err)
	}

	l.deleteOldFiles(maxOldBytes)
	return nil
}

// deleteOldFiles deletes the oldest rotated files until the rest fit in maxBytes. It keeps at least
// minOldFiles.
func (l *Log) deleteOldFiles(maxBytes int64) {
	total := int64(0)
	for _, f := range l.oldFiles {
		total += f.size
	}
	for len(l.oldFiles) > minOldFiles && total > maxBytes {
		f := l.oldFiles[0]
		if err := l.opts.Disk.Unlink(l.dirFD, oldName(f.firstSeq)); err != nil && err != unix.ENOENT {
			l.opts.Log.Warn("cannot delete an old audit log file", "file", oldName(f.firstSeq), "error", err)
			return
		}
		l.oldFiles, total = l.oldFiles[1:], total-f.size
	}
}
