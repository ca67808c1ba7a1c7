//go:build integration

package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
)

// Changing --files-dir moves the published files, and removes them from the old
// location.
func TestFilesDirFlagMovesThePublishedFiles(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	elsewhere := filepath.Join(t.TempDir(), "memory")
	n := c.Add()
	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "create", "acme")

	for _, place := range []struct {
		now, before string
		flags       []string
	}{
		{elsewhere, n.Dir, []string{"--files-dir", elsewhere}},
		{n.Dir, elsewhere, nil},
	} {
		n.Stop()
		n.Flags = place.flags
		n.Start()
		c.Await(n)
		c.Must(n.Server(), "tenant", "update", "acme", "--display-name", "In "+place.now)

		files, err := reader.Open(place.now)
		if err != nil {
			t.Fatal(err)
		}
		tenant, err := files.Tenant("acme")
		if err != nil || tenant.DisplayName != "In "+place.now {
			t.Errorf("in %s: %+v, %v", place.now, tenant, err)
		}
		if _, err := os.Stat(filepath.Join(place.before, "data")); err == nil {
			t.Errorf("there are files in %s, too", place.before)
		}
	}
}
