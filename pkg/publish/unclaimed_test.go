package publish

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// dirWith returns a new directory with one file.
func dirWith(t *testing.T, name, content string) (dir, file string) {
	t.Helper()
	dir = t.TempDir()
	file = filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
		t.Fatal(err)
	}
	return dir, file
}

func TestOpenRefusesFilesOfAnotherProgram(t *testing.T) {
	t.Parallel()
	for name, content := range map[string]string{
		"data/users.db":                 "users",
		"data/tenants/old/tenant.yaml":  "slug: old",
		"data/tenants/acme/tenant.json": `{"name": "Acme"}`,
		"data/keys/acme/jwks.json":      `[]`,
		"restore.tmp/notes.json":        "{}",
		"restore.tmp/1/users.db":        "users",
		"restore.tmp":                   "a file",
	} {
		dir, file := dirWith(t, name, content)
		_, err := Open(Config{Dir: dir, ClusterID: cluster, Group: -1})
		if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), file) {
			t.Errorf("Open with %s = %v, want a refusal that names the file", name, err)
		}
		got, err := os.ReadFile(file)
		assert.NoError(t, err, "Open removed %s", name)
		assert.Equal(t, content, string(got), "Open changed %s", name)
		assert.Len(t, names(t, dir), 1, "Open changed the directory with %s", name)
	}
}

func TestOpenRepairsItsOwnDirectory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, file, content string
		marker, owned       bool
	}{
		{name: "a document", file: "data/tenants/old/tenant.json", content: string(document("old", 1, 1))},
		{name: "a key set", file: "data/keys/old/jwks.json", content: `{"keys": []}`},
		{name: "a torn document", file: "data/tenants/acme/clients/web.json", content: `{"uid`},
		{name: "a temporary file", file: "restore.tmp/3"},
		{name: "a staged tree", file: "restore.tmp/4/tenants/acme/tenant.json"},
		{name: "a file beside data", file: "users.db"},
		{name: "a corrupt marker", file: "data/users.db", marker: true},
		{name: "an owned directory", file: "data/users.db", owned: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, _ := dirWith(t, c.file, c.content)
			if c.marker {
				if err := os.WriteFile(filepath.Join(dir, dataName, appliedName), []byte("garbage"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			img, _ := acme(t).image()
			p := open(t, dir, func(cfg *Config) { cfg.Owned = c.owned })
			p.Start(img)
			wait(t, p, img.Index)
			wantFiles(t, dir, img)
		})
	}
}

// The first start may be killed at any step, and a power failure may also lose the marker.
func TestOpenAcceptsAnInterruptedFirstStart(t *testing.T) {
	t.Parallel()
	for _, whole := range []bool{false, true} {
		for n, killed := 0, true; killed; n++ {
			dir, f := t.TempDir(), new(faulty)
			img, _ := acme(t).image()
			was := f.KillAfter(n)
			if p, err := Open(Config{Dir: dir, ClusterID: cluster, Group: -1, BootID: thisRun, Disk: f}); err == nil {
				if whole {
					p.Replace(img)
				}
				p.Start(img)
				poll.Until(t, patience, "published or killed", func() bool { st := p.Status(); return st.Ready || st.Degraded })
				p.Close()
			}
			killed = was()

			os.Remove(filepath.Join(dir, dataName, appliedName))
			if err := checkUnclaimed(dir); err != nil {
				t.Fatalf("killed after step %d: %v", n, err)
			}
		}
	}
}
