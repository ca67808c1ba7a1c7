//go:build unix

package audit

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Another program, such as logrotate, may move, remove, replace or truncate the current file while
// the log is open. Records written to such a displaced file would never be read, so the log
// continues the hash chain in a new file, whose first audit record describes the event.

// Reopen closes the current file and opens it again by name. The log does this automatically when
// it detects that the file was moved. Reopen does it immediately, ignoring the retry interval.
func (l *Log) Reopen() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.closed {
		return errClosed
	}

	l.checkPlaceLocked()
	l.closeFiles()
	l.openFailedAt = time.Time{}

	err := l.ready()
	if err != nil {
		l.setFailure(err)
	}
	return err
}

// checkPlaceLocked closes the current file if it was moved, removed, replaced or truncated. The
// next write opens a new file and logs the event there.
func (l *Log) checkPlaceLocked() {
	change := l.displacedLocked()
	if change == "" {
		return
	}

	l.displacement = fmt.Sprintf("%s was %s while the node was running", current, change)
	if l.firstSeq > 0 {
		l.displacement += fmt.Sprintf("; it contained audit records %d to %d", l.firstSeq, l.lastSeq)
	}
	l.displacedCount.Add(1)
	l.closeFiles()
}

// refreshFilesLocked updates the file list before a read, because rotated files may have been moved
// away or restored. It ignores errors; the next write retries.
func (l *Log) refreshFilesLocked() {
	l.checkPlaceLocked()
	if l.file < 0 && !l.closed {
		_ = l.ready()
	}

	old, err := listOld(l.opts.Dir)
	if err == nil {
		l.oldFiles = old
	}
}

// displacedLocked describes how another program changed the open file, such as "replaced". It
// returns "" if the file is intact.
func (l *Log) displacedLocked() string {
	if l.file < 0 {
		return ""
	}

	var open, named unix.Stat_t
	if err := unix.Fstat(l.file, &open); err != nil {
		return "" // the next write will report the error
	}

	err := unix.Lstat(l.Path(), &named)

	switch {
	case err == unix.ENOENT || err == unix.ENOTDIR:
		return "moved or removed"
	case err != nil:
		return ""
	case named.Dev != open.Dev || named.Ino != open.Ino:
		return "replaced"
	case open.Size < l.size:
		return "truncated"
	}

	return ""
}

// endsWithLastLineLocked reports whether the files on disk end with the last audit record that this
// Log wrote. It allows one more record, because a write that returned an error may have reached the
// disk.
func (l *Log) endsWithLastLineLocked(last *Line) bool {
	if last == nil {
		last, _ = l.lastOldLine() // an unreadable audit record counts as a mismatch
	}
	switch {
	case last == nil:
		return l.lastSeq == 0
	case last.Seq == l.lastSeq:
		return last.Hash == l.lastHash
	}

	return last.Seq == l.lastSeq+1 && last.Prev == l.lastHash
}

// resumeLocked continues the log in an empty file, from the last sequence number and hash that are
// in memory. size is the size of the file that was found at the log's path. If that file is not
// empty, it is renamed first.
func (l *Log) resumeLocked(size int64) error {
	text := cmp.Or(l.displacement, fmt.Sprintf("%s no longer ends with audit record %d", current, l.lastSeq))

	if size > 0 {
		name, err := l.setAsideLocked()
		if err != nil {
			return fmt.Errorf("rename unexpected file: %w", err)
		}
		text += "; the file found at that path was renamed to " + name
	}

	if err := l.writeOwnLine(TypeReopened, text); err != nil {
		return err
	}

	l.opts.Log.Warn("continuing the audit log in a new file", "file", l.Path(), "because", text)
	l.displacement = ""
	return nil
}

// setAsideLocked renames a current file that has unexpected content and creates an empty file. If
// the old file starts with a sequence number of this log, it is named like a rotated file so that
// its audit records remain readable.
func (l *Log) setAsideLocked() (name string, err error) {
	name = fmt.Sprintf("cut-%012d", l.lastSeq)
	first := firstSeqOf(l.file, 0)
	taken := slices.ContainsFunc(l.oldFiles, func(f oldFile) bool { return f.firstSeq == first })
	if first > 0 && first <= l.lastSeq && !taken {
		name = oldName(first)
	}

	if err := l.opts.Disk.Rename(l.dirFD, current, l.dirFD, name); err != nil {
		return "", err
	}

	l.unusedFDs = append(l.unusedFDs, l.file)
	l.file = -1

	l.oldFiles, err = listOld(l.opts.Dir)
	if err != nil {
		return "", err
	}
	return name, l.createFile()
}
