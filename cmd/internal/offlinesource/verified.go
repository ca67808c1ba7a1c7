package offlinesource

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"os"

	"github.com/cpctl/cpctl/pkg/store"
)

// Verified is an archive file that has been verified and must be read again to upload it. The file
// could be replaced in between, for example while the command waits for confirmation.
type Verified struct {
	Path   string
	SHA256 string // hex-encoded hash of the verified content
}

// Open returns a reader for the archive. If the file has changed since it was verified, the reader
// returns an error instead of [io.EOF]. Failing at the end is early enough, because a node reads
// the entire archive before acting on it. The reader can seek only to the start.
func (v Verified) Open() (io.ReadSeekCloser, error) {
	f, err := os.Open(v.Path)
	if err != nil {
		return nil, err
	}
	return &verifiedReader{file: f, sum: sha256.New(), want: v.SHA256}, nil
}

type verifiedReader struct {
	file *os.File
	sum  hash.Hash
	want string
}

func (r *verifiedReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	r.sum.Write(p[:n])
	if err == io.EOF && hex.EncodeToString(r.sum.Sum(nil)) != r.want {
		return n, store.Errorf(store.CodeIntegrity, "%s has changed since it was verified", r.file.Name())
	}
	return n, err
}

func (r *verifiedReader) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart {
		return 0, errors.ErrUnsupported
	}
	r.sum.Reset()
	return r.file.Seek(0, io.SeekStart)
}

func (r *verifiedReader) Close() error { return r.file.Close() }
