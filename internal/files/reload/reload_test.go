package reload

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSizeLimitAppliesAtStartupAndOnAReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(strings.Repeat("#", MaxSize)), 0o600); err != nil {
		t.Fatal(err)
	}
	size := func(contents [][]byte) (int, error) { return len(contents[0]), nil }
	value, err := New(size, path)
	if err != nil {
		t.Fatal(err)
	}

	if err := os.Truncate(path, 2<<30); err != nil { // the file is sparse
		t.Fatal(err)
	}
	if _, err := New(size, path); err == nil || !strings.Contains(err.Error(), "file is larger than 1 MiB") {
		t.Errorf("got %v", err)
	}
	value.checked = time.Time{}
	if got := value.Get(); got != MaxSize {
		t.Errorf("after a reload, the value is %d", got)
	}
}
