package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

func TestNodeRejectsUnusableDataDirectories(t *testing.T) {
	dir := tempdir.Short(t)
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for at, says := range map[string]string{
		file:                      file + " is not a directory",
		filepath.Join(file, "n1"): file + " is not a directory",
		filepath.Join(dir, strings.Repeat("d", 100)): "is too long: a socket path can have at most 107 bytes",
	} {
		if r := clitest.NewWorld().Run("node", "--name", "n1", "--listen", "127.0.0.1:0", "--data-dir", at); r.Code != 2 || !strings.Contains(r.Err, says) {
			t.Errorf("%s: exit %d, %s; want 2, %q", at, r.Code, r.Err, says)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("what was refused leaves %v, %v", left, err)
	}
}
