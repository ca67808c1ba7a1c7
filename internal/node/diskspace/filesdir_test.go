package diskspace

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

func choose(dataDir, wanted string) (*Place, error) {
	return chooseFor(dataDir, wanted, 1<<30, store.NewImage())
}

// chooseFor is like choose, with a given state and amount of free disk space.
func chooseFor(dataDir, wanted string, free uint64, state *store.Image) (*Place, error) {
	space := func(string) (uint64, uint64) { return free, 1 << 30 }
	budget := NewBudget(Options{Dir: dataDir, Usage: space})
	return ChooseFilesDir(FilesOptions{DataDir: dataDir, Wanted: wanted, Budget: budget, Space: space}, publish.Config{ClusterID: "ours"}, state)
}

// publishIn creates the minimal set of published files in dir.
func publishIn(t *testing.T, dir string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Join(dir, "data", "tenants"), 0o700), os.WriteFile(filepath.Join(dir, "data", ".applied"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestMovingTheFilesDirRemovesTheOldFiles(t *testing.T) {
	base := t.TempDir()
	dataDir, first, second := filepath.Join(base, "n1"), filepath.Join(base, "memory"), filepath.Join(base, "more", "memory")
	publishIn(t, dataDir)
	before := dataDir
	for _, wanted := range []string{first, second, second, "", "", first} {
		place, err := choose(dataDir, wanted)
		if err != nil {
			t.Fatalf("from %s to %q: %v", before, wanted, err)
		}
		now := place.Config.Dir
		assert.Equal(t, cmp.Or(wanted, dataDir), now, "from %s to %q", before, wanted)
		if now != before && exists(before, "data") {
			t.Errorf("from %s to %s: the old files are there", before, now)
		}
		if now == before && !exists(before, "data") {
			t.Errorf("the files in %s are gone", before)
		}
		publishIn(t, now)
		before = now
		place.Close()
	}
}

// A reader that has the marker file mapped must notice at once that the files have
// moved.
func TestMovingTheFilesDirIsVisibleToReaders(t *testing.T) {
	base := t.TempDir()
	publishIn(t, base)
	path := filepath.Join(base, "data", ".applied")
	if err := os.WriteFile(path, []byte("done"), 0o600); err != nil {
		t.Fatal(err)
	}
	marker, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer marker.Close()

	place, err := choose(base, filepath.Join(base, "memory"))
	if err != nil {
		t.Fatal(err)
	}
	defer place.Close()
	if b, err := io.ReadAll(marker); err != nil || strings.Contains(string(b), "done") {
		t.Errorf("it says %q, %v", b, err)
	}
}

func TestFilesDirCannotBeSharedByTwoNodes(t *testing.T) {
	base := t.TempDir()
	shared := filepath.Join(base, "memory")
	first, second := filepath.Join(base, "n1"), filepath.Join(base, "n2")
	if err := errors.Join(os.Mkdir(first, 0o700), os.Mkdir(second, 0o700)); err != nil {
		t.Fatal(err)
	}
	place, err := choose(first, shared)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := choose(second, shared); !errors.Is(err, store.ErrConflict) {
		t.Errorf("a second node: %v", err)
	}

	// The first node stops and the second takes over the directory. When the first
	// moves elsewhere, it must not delete the second's files.
	place.Close()
	place, err = choose(second, shared)
	if err != nil {
		t.Fatal(err)
	}
	defer place.Close()
	publishIn(t, shared)
	if _, err := choose(first, ""); err != nil || !exists(shared, "data") {
		t.Errorf("the files of the second node are gone, %v", err)
	}
}

func TestFilesDirNeedsEnoughFreeSpace(t *testing.T) {
	tx := store.NewImage().Begin()
	for _, slug := range []string{"acme", "globex"} {
		if err := tx.Load(store.TenantPath(slug), []byte(`{"slug":"`+slug+`"}`+"\n")); err != nil {
			t.Fatal(err)
		}
	}
	state, _ := tx.Freeze(1, 1)
	wanted := filepath.Join(t.TempDir(), "memory")
	const need = 2 * (page + fileRoom)
	if _, err := chooseFor(t.TempDir(), wanted, need-1, state); !errors.Is(err, store.ErrRefused) {
		t.Errorf("with a byte too few: %v", err)
	}
	place, err := chooseFor(t.TempDir(), wanted, need, state)
	if err != nil {
		t.Error(err)
	}
	place.Close()
}

// Between two starts, an older version ran and published in the data directory.
func TestFilesPublishedByAnOlderVersionAreRemoved(t *testing.T) {
	dataDir, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "memory")
	for range 2 {
		place, err := choose(dataDir, elsewhere)
		if err != nil {
			t.Fatal(err)
		}
		place.Close()
		if exists(dataDir, "data") {
			t.Error("the files of the older version are there")
		}
		publishIn(t, elsewhere)
		publishIn(t, dataDir)
	}
}

// put creates the named files, with contents that no node wrote.
func put(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("x"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFilesDirWithUnrelatedFilesIsRefused(t *testing.T) {
	for _, name := range []string{"data/photos/a.jpg", "data/.keep", "data/tenants/mine", "restore.tmp/mine"} {
		dataDir, other := t.TempDir(), t.TempDir()
		theirs := filepath.Join(other, name)
		put(t, theirs)
		for what, err := range map[string]error{
			"a new node":                       CheckNewFilesDir(filepath.Join(dataDir, "n1"), other),
			"a new node with it as --data-dir": CheckNewFilesDir(other, ""),
		} {
			if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), filepath.Join(other, strings.Split(name, "/")[0])) {
				t.Errorf("%s in the way of %s: %v", name, what, err)
			}
		}

		put(t, filepath.Join(dataDir, "node.json"))
		publishIn(t, dataDir)
		_, err := choose(dataDir, other)
		assert.ErrorIs(t, err, store.ErrRefused, "%s is in the way of a node that moves", name)
		assert.True(t, exists(other, name), "%s must be kept", name)
		assert.True(t, exists(dataDir, "data"), "data must be kept if %s is in the way", name)
	}
}

func TestNewNodeRefusesToOverwriteForeignCredentials(t *testing.T) {
	dir := t.TempDir()
	put(t, filepath.Join(dir, "tls", "node.key"))
	if err := CheckNewFilesDir(dir, ""); !errors.Is(err, store.ErrRefused) {
		t.Errorf("got %v", err)
	}
	put(t, filepath.Join(dir, "lock"))
	if err := CheckNewFilesDir(dir, ""); err != nil {
		t.Errorf("after an interrupted first start: %v", err)
	}
}

func TestFilesDirUsedBeforeIsAccepted(t *testing.T) {
	dataDir, other := t.TempDir(), t.TempDir()
	put(t, filepath.Join(dataDir, "node.json"))
	for _, wanted := range []string{"", other, other, "", other} {
		place, err := choose(dataDir, wanted)
		if err != nil {
			t.Fatalf("in %q: %v", wanted, err)
		}
		place.Close()
		// Simulate a power failure that left half of the published files and no marker
		// file.
		put(t, filepath.Join(place.Config.Dir, "data", "tenants", "acme", "clients", "web.json"), filepath.Join(place.Config.Dir, "restore.tmp", "1"))
		if err := CheckNewFilesDir(dataDir, wanted); err != nil {
			t.Errorf("started again in %q: %v", wanted, err)
		}
	}
}

// A node finds another node's published files when the directory was moved or
// its own data directory was lost.
func TestFilesDirIsAdoptedOnlyFromTheSameCluster(t *testing.T) {
	for _, cluster := range []string{"ours", "theirs"} {
		dataDir, other := t.TempDir(), t.TempDir()
		files := filepath.Join(other, "data")
		put(t, filepath.Join(dataDir, "node.json"), filepath.Join(files, "tenants", "acme", "tenant.json"), filepath.Join(other, "restore.tmp", "1"))
		marker, err := publish.OpenMarker(disk.Real{}, filepath.Join(files, ".applied"), &publish.MarkerRecord{ClusterID: cluster})
		if err != nil {
			t.Fatal(err)
		}
		marker.Close()

		place, err := choose(dataDir, other)
		place.Close()
		if cluster == "ours" {
			if err != nil {
				t.Errorf("files of this cluster: %v", err)
			}
			continue
		}
		var refused *store.Error
		if command := "mv " + files + " " + files + ".old"; !errors.As(err, &refused) || !strings.Contains(refused.Hint, command) {
			t.Errorf("files of another cluster: %v, want a hint with %q", err, command)
		}
	}
}

func TestMovingTheFilesDirKeepsUnrelatedFiles(t *testing.T) {
	dataDir, first, linked := t.TempDir(), t.TempDir(), t.TempDir()
	put(t, filepath.Join(dataDir, "node.json"), filepath.Join(linked, "tenants", "acme", "tenant.json"))
	place, err := choose(dataDir, first)
	if err != nil {
		t.Fatal(err)
	}
	place.Close()
	theirs := []string{"data/theirs", "data/photos/a.json", "data/tenants/acme/notes.txt", "data/keys/theirs.json"}
	ours := []string{"data.fresh", "data/.applied", "data/tenants/acme/tenant.json", "data/tenants/acme/clients", "data/tenants/beta", "data/keys/acme"}
	for _, name := range append(theirs, "data.fresh", "data/.applied", "data/tenants/acme/tenant.json", "data/tenants/acme/clients/web.json",
		"data/tenants/beta/scopes/a%3Ab.json", "data/keys/acme/keyset.json", "data/keys/acme/jwks.json") {
		put(t, filepath.Join(first, name))
	}
	if err := os.Symlink(linked, filepath.Join(dataDir, "data")); err != nil {
		t.Fatal(err)
	}

	place, err = choose(dataDir, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	place.Close()
	for _, name := range theirs {
		if !exists(first, name) {
			t.Errorf("the foreign file %s was deleted", name)
		}
	}
	for _, name := range ours {
		if exists(first, name) {
			t.Errorf("%s of the node is still there", name)
		}
	}
	if !exists(linked, "tenants/acme/tenant.json") {
		t.Error("files behind a link are gone")
	}
}

func TestFilesDirCannotBeAnotherNodesDataDir(t *testing.T) {
	first, second := t.TempDir(), t.TempDir()
	put(t, filepath.Join(first, "node.json"), filepath.Join(second, "node.json"))
	if _, err := choose(first, second); !errors.Is(err, store.ErrRefused) {
		t.Errorf("got %v", err)
	}
	place, err := choose(first, first)
	if err != nil {
		t.Errorf("its own: %v", err)
	}
	place.Close()
}
