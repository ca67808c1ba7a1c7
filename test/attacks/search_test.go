//go:build integration

package attacks

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"

	"github.com/cpctl/cpctl/test/support/files"
)

// unpacked decompresses b if it is gzip, and removes pages that are all zeros.
func unpacked(t *testing.T, b []byte) []byte {
	t.Helper()
	if bytes.HasPrefix(b, []byte{0x1f, 0x8b}) {
		r, err := gzip.NewReader(bytes.NewReader(b))
		if err != nil {
			t.Fatal(err)
		}
		if b, err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
	const page = 4096
	zero := make([]byte, page)
	var out []byte
	for len(b) > 0 {
		n := min(page, len(b))
		if !bytes.Equal(b[:n], zero[:n]) {
			out = append(out, b[:n]...)
		}
		b = b[n:]
	}
	return out
}

func TestSecretSearchLooksInsideArchives(t *testing.T) {
	secret := []byte("0123456789abcdefghijklmnopqrstu\xff")
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write(append(make([]byte, 8192), secret...))
	w.Close()
	if b := unpacked(t, zipped.Bytes()); !files.ContainsAny(b, files.Encodings(secret)) || len(b) > 4096 {
		t.Errorf("in an archive: %d bytes", len(b))
	}
}
