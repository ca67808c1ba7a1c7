package raftsnap

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"os"

	"github.com/cpctl/cpctl/pkg/store"
)

// stateReader verifies state.bin while reading it. It withholds the last bytes unless the checksum
// of the whole file matches, so Raft can never finish sending a damaged snapshot to a follower.
type stateReader struct {
	file *os.File
	left int64
	sum  hash.Hash
	want string
	err  error // result of every further Read
}

// openState opens the state.bin that m describes.
func openState(path string, m *metadata) (*stateReader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	st, err := f.Stat()
	if err == nil && st.Size() != m.Meta.Size {
		err = store.Errorf(store.CodeIntegrity, "%s has %d bytes instead of %d", stateFile, st.Size(), m.Meta.Size)
	}
	if err != nil {
		f.Close()
		return nil, err
	}

	r := &stateReader{file: f, left: m.Meta.Size, sum: sha256.New(), want: m.State}
	if r.left == 0 {
		r.err = r.verify()
	}
	return r, nil
}

// Read implements io.Reader.
func (r *stateReader) Read(p []byte) (int, error) {
	if r.err != nil || len(p) == 0 {
		return 0, r.err
	}

	n, err := r.file.Read(p[:min(int64(len(p)), r.left)])
	r.sum.Write(p[:n])
	r.left -= int64(n)
	switch {
	case errors.Is(err, io.EOF):
		r.err = store.Errorf(store.CodeIntegrity, "%s is truncated by %d bytes", stateFile, r.left)
	case err != nil:
		r.err = err
	case r.left == 0:
		r.err = r.verify()
		if r.err != io.EOF {
			return 0, r.err
		}
		return n, nil
	}

	return n, r.err
}

// verify returns io.EOF if the checksum is right.
func (r *stateReader) verify() error {
	if got := hex.EncodeToString(r.sum.Sum(nil)); got != r.want {
		return store.Errorf(store.CodeIntegrity, "%s is damaged: its checksum does not match", stateFile)
	}
	return io.EOF
}

// Close implements io.Closer.
func (r *stateReader) Close() error { return r.file.Close() }
