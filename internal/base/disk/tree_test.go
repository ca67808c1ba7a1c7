package disk_test

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// skippingFS leaves one file in place once, as if the directory's listing had skipped it.
type skippingFS struct {
	disk.Real
	skip string
}

func (s *skippingFS) Unlink(dir int, name string) error {
	if name == s.skip {
		s.skip = ""
		return nil
	}
	return s.Real.Unlink(dir, name)
}

func TestRemoveListsALargeDirectoryAgain(t *testing.T) {
	dir := t.TempDir()
	for i := range 1100 {
		if err := os.WriteFile(fmt.Sprintf("%s/%d", dir, i), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := disk.Remove(&skippingFS{skip: "7"}, dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat after Remove = %v, want ErrNotExist", err)
	}
}
