package load

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// held is a file that a slow reader keeps open. Its content must not change,
// even if its path is replaced or removed.
type held struct {
	*os.File
	path string
	was  []byte
}

// maxHeld is the number of files that a reader keeps open.
const maxHeld = 16

// hold opens a document and keeps it open. If too many are open, it releases
// the oldest.
func (r *Reader) hold(path string) {
	if !r.ready() {
		return
	}
	f, err := os.Open(filepath.Join(r.dir(), path))
	if errors.Is(err, fs.ErrNotExist) {
		return // checkDoc covers missing files
	}
	var b []byte
	if err == nil {
		b, err = io.ReadAll(f)
	}
	if err != nil {
		r.Ledger.Findings.Add(Torn, "%s: %s: %v", r.Name, path, err)
		return
	}
	r.validate(path, b)
	r.held = append(r.held, held{f, path, b})
	if len(r.held) > maxHeld {
		r.release(r.held[0])
		r.held = r.held[1:]
	}
}

// release checks that a held file is unchanged, and closes it.
func (r *Reader) release(h held) {
	is := make([]byte, len(h.was)+1)
	n, err := h.ReadAt(is, 0)
	if err != io.EOF || !bytes.Equal(is[:n], h.was) {
		r.Ledger.Findings.Add(Torn, "%s: %s changed while it was open: %v\n%.300q\nit was\n%.300q", r.Name, h.path, err, is[:n], h.was)
	}
	h.Close()
}
