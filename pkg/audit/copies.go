//go:build unix

package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/pkg/disk"
)

// A copy is a directory members/<node id>/ below the log's own. It has finished files named like
// those of the log, so [Verify] works on it, and copy.json with what the lines do not tell. Files
// are replaced atomically. A file's modification time is the time of its last line, which lets
// readers skip old files and tells which file to delete first.
const (
	copiesDir    = "members"
	copyInfoFile = "copy.json"

	// copyFileBytes is the size from which a file of a copy is no longer extended.
	copyFileBytes = 1 << 20
)

// nodeIDPattern matches node ids. They come from other nodes and become directory names.
var nodeIDPattern = lazy.Regexp(`^[0-9A-Za-z][0-9A-Za-z_-]{0,63}$`)

// copyInfo is the content of copy.json.
type copyInfo struct {
	Name     string `json:"name"`
	Complete bool   `json:"complete"`
}

// copyDir returns the directory of the copy of a node's log.
func (l *Log) copyDir(id string) (string, error) {
	if !nodeIDPattern().MatchString(id) {
		return "", fmt.Errorf("%q is not a node id", id)
	}
	return filepath.Join(l.opts.Dir, copiesDir, id), nil
}

// Copies lists the logs of other members that this node has.
func (l *Log) Copies() ([]Copy, error) {
	return openForReader(l, func() (copies []Copy, err error) {
		entries, err := os.ReadDir(filepath.Join(l.opts.Dir, copiesDir))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		for _, entry := range entries {
			if c, _, err := l.loadCopy(entry.Name()); err == nil && c.Last > 0 {
				copies = append(copies, c)
			}
		}
		return copies, err
	})
}

// loadCopy describes a copy and lists its files. Last is 0 if there is no such copy.
func (l *Log) loadCopy(id string) (Copy, []oldFile, error) {
	c := Copy{ID: id}
	dir, err := l.copyDir(id)
	if err != nil {
		return c, nil, err
	}
	files, err := listOld(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, nil, err
	}
	if len(files) == 0 {
		return c, nil, nil
	}

	var info copyInfo
	if b, err := os.ReadFile(filepath.Join(dir, copyInfoFile)); err == nil && json.Unmarshal(b, &info) == nil {
		c.Name, c.Complete = info.Name, info.Complete
	}

	// A copy with a damaged last line is still listed, so that verifying it reports the damage.
	newest := files[len(files)-1]
	c.Last = newest.firstSeq
	if line, err := readLastLine(filepath.Join(dir, oldName(newest.firstSeq)), newest.size); err == nil {
		c.Last, c.Hash, c.Until = line.Seq, line.Hash, line.Time
	}
	return c, files, nil
}

// readLastLine decodes the line that ends at an offset of a file.
func readLastLine(path string, end int64) (*Line, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	b := make([]byte, min(end, maxLine))
	if _, err := f.ReadAt(b, end-int64(len(b))); err != nil {
		return nil, err
	}
	b = bytes.TrimSuffix(b, []byte("\n"))
	return readLine(b[bytes.LastIndexByte(b, '\n')+1:])
}

// AppendCopy appends lines, as [Log.Read] returns them, to the copy of a member's log, and returns
// when they are on disk. It skips lines that the copy already has. All copies together have the
// same size limit as the log itself, beyond which their oldest files are deleted.
func (l *Log) AppendCopy(id, name string, lines []string) error {
	l.copyMu.Lock()
	defer l.copyMu.Unlock()

	c, files, err := l.loadCopy(id)
	if err != nil {
		return err
	}

	var content []byte
	var first uint64
	for _, line := range lines {
		seq, written, err := readPosition([]byte(line))
		if err != nil || len(line) >= maxLine || strings.Contains(line, "\n") {
			return fmt.Errorf("the log of node %q has an invalid line after line %d", name, c.Last)
		}
		if seq <= c.Last {
			continue
		}
		if first == 0 {
			first = seq
		}
		c.Last, c.Until = seq, written
		content = append(append(content, line...), '\n')
	}
	if first == 0 {
		return nil
	}

	spare, diskSize := l.opts.Space()
	if !spare {
		return errNoRoom
	}
	fileLimit, totalLimit := l.opts.limits(diskSize)
	if len(files) == 0 {
		if err := l.saveCopyInfo(id, copyInfo{Name: name}); err != nil {
			return err
		}
	}

	dir, _ := l.copyDir(id) // loadCopy has checked the id
	path := filepath.Join(dir, oldName(first))
	if n := len(files); n > 0 && files[n-1].size < min(fileLimit, copyFileBytes) {
		path = filepath.Join(dir, oldName(files[n-1].firstSeq))
		existing, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		content = append(existing, content...)
	}
	if err := disk.Save(l.opts.Disk, path, content); err != nil {
		return err
	}
	if err := os.Chtimes(path, time.Time{}, c.Until); err != nil {
		return err
	}
	return l.trimCopies(totalLimit, path)
}

func (l *Log) saveCopyInfo(id string, info copyInfo) error {
	dir, err := l.copyDir(id)
	if err != nil {
		return err
	}
	if err := disk.MakeAll(l.opts.Disk, dir); err != nil {
		return err
	}
	b, err := json.Marshal(info)
	if err != nil {
		return err
	}
	return disk.Save(l.opts.Disk, filepath.Join(dir, copyInfoFile), append(b, '\n'))
}

// trimCopies deletes the oldest files of all copies, except keep, until they fit into maxBytes.
// It deletes from the beginning of each copy, so the remaining chains have no gaps.
func (l *Log) trimCopies(maxBytes int64, keep string) error {
	type copyFile struct {
		path     string
		size     int64
		modified time.Time
	}
	root := filepath.Join(l.opts.Dir, copiesDir)
	entries, err := os.ReadDir(root)
	if err != nil {
		return err
	}

	var all []copyFile
	var total int64
	for _, entry := range entries {
		files, _ := listOld(filepath.Join(root, entry.Name())) // skips stray files
		var modified time.Time
		for _, f := range files {
			path := filepath.Join(root, entry.Name(), oldName(f.firstSeq))
			if st, err := os.Stat(path); err == nil && st.ModTime().After(modified) { // clocks can go back
				modified = st.ModTime()
			}
			all = append(all, copyFile{path, f.size, modified})
			total += f.size
		}
	}

	slices.SortStableFunc(all, func(a, b copyFile) int { return a.modified.Compare(b.modified) })
	for _, f := range all {
		if total <= maxBytes {
			break
		}
		if f.path == keep {
			continue
		}
		if err := os.Remove(f.path); err != nil {
			return err
		}
		total -= f.size
	}
	return nil
}

// CompleteCopy marks a copy as complete and returns its description.
func (l *Log) CompleteCopy(id string) (Copy, error) {
	l.copyMu.Lock()
	defer l.copyMu.Unlock()

	c, _, err := l.loadCopy(id)
	if err != nil || c.Last == 0 {
		return c, err
	}
	c.Complete = true
	return c, l.saveCopyInfo(id, copyInfo{Name: c.Name, Complete: true})
}

// DeleteCopy deletes the copy of a member's log, if there is one.
func (l *Log) DeleteCopy(id string) error {
	l.copyMu.Lock()
	defer l.copyMu.Unlock()

	dir, err := l.copyDir(id)
	if err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// ReadCopy is [Log.Read] for the copy of a member's log.
func (l *Log) ReadCopy(id string, c Cursor, since time.Time, maxBytes int) (*Page, error) {
	dir, err := l.copyDir(id)
	if err != nil {
		return nil, err
	}
	files, err := openForReader(l, func() ([]oldFile, error) { return listOld(dir) })
	if err != nil {
		return nil, err
	}

	p := &Page{Lines: []string{}, Next: c}
	size := 0
	for i, f := range files {
		if i+1 < len(files) && files[i+1].firstSeq <= p.Next.Seq+1 {
			continue
		}
		part, err := openPart(dir, oldName(f.firstSeq), &logFile{firstSeq: f.firstSeq, size: f.size})
		if err != nil {
			return nil, err
		}
		p.More, err = p.addLines(part, since, maxBytes, &size)
		part.f.Close()
		if err != nil || p.More {
			return p, err
		}
	}
	return p, nil
}

// VerifyCopy checks the hash chain in the copy of a member's log.
func (l *Log) VerifyCopy(id string) (*Report, error) {
	dir, err := l.copyDir(id)
	if err != nil {
		return nil, err
	}
	return Verify(dir)
}
