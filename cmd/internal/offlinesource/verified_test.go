package offlinesource

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestReadFailsIfTheArchiveChangedAfterVerification(t *testing.T) {
	path := filepath.Join(t.TempDir(), "b.tgz")
	if err := os.WriteFile(path, []byte("checked"), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Verified{Path: path, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("checked")))}.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	readAgain := func() error {
		if _, err := r.Seek(0, io.SeekStart); err != nil {
			t.Fatal(err)
		}
		_, err := io.ReadAll(r)
		return err
	}

	if err := errors.Join(readAgain(), readAgain()); err != nil {
		t.Errorf("unchanged: %v", err)
	}
	if err := os.WriteFile(path, []byte("swapped"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := readAgain(); !errors.Is(err, store.ErrIntegrity) {
		t.Errorf("changed: %v", err)
	}
}
