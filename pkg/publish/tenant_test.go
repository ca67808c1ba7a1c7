package publish

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// client stores a client that package reader accepts, at revision n.
func (w *world) client(slug, id string, n uint64) {
	const format = `{"kind":"client","tenant":%q,"client_id":%q,"create_revision":1,"revision":%d}` + "\n"
	w.load(store.ClientPath(slug, id), fmt.Appendf(nil, format, slug, id, n))
}

// fill makes a large change to one tenant: it stores the clients c0, c1 and so on at revision n.
func (w *world) fill(slug string, n uint64) {
	for i := range exchangeMinFiles {
		w.client(slug, fmt.Sprint("c", i), n)
	}
}

// neighbors returns a state with the large tenant "crowd" and the small tenant "quiet".
func neighbors(t *testing.T) *world {
	w := newWorld(t)
	w.tenant("crowd", 1)
	w.fill("crowd", 1)
	w.tenant("quiet", 1)
	w.client("quiet", "web", 1)
	return w
}

// stepped returns a publisher without a goroutine, which works only when the test calls doNext.
func stepped(t *testing.T, dir string, img *store.Image, change ...func(*Config)) *Publisher {
	p := open(t, dir, change...)
	p.firstImage, p.backoff, p.work.grace = img, 0, time.Hour
	return p
}

// drain runs a stepped publisher until it has nothing to do.
func drain(p *Publisher) {
	for p.doNext() {
	}
}

// publishedNeighbors publishes [neighbors] with a stepped publisher, and leaves restore.tmp/ empty.
func publishedNeighbors(t *testing.T, sys disk.FS) (dir string, w *world, p *Publisher) {
	dir, w = t.TempDir(), neighbors(t)
	img, _ := w.image()
	p = stepped(t, dir, img, via(sys))
	drain(p)
	p.work.expireAll()
	w.client("crowd", "c0", 2) // creates data.changes, and caches the tenant's directories
	p.Publish(w.image())
	drain(p)
	p.root.dirsSince = time.Now().Add(time.Hour) // they stay cached on a slow machine too
	return dir, w, p
}

func TestLargeBatchMovesOnlyWhatItMust(t *testing.T) {
	t.Parallel()
	fill := func(w *world) { w.fill("crowd", 3) }
	drop := func(w *world) { w.drop("crowd") }
	changeNeighbor := func(w *world) { w.client("quiet", "app", 3) }
	changeKeys := func(w *world) { w.set(store.JWKSPath("crowd"), 3) }
	recreate := func(w *world) { w.tenant("crowd", 3) }
	create := func(w *world) { w.fill("new", 3) }

	type changes = []func(*world)
	wholeTree := []string{"exchange data"}
	for _, c := range []struct {
		name    string
		changes changes // merged into one batch
		want    []string
	}{
		{"one tenant", changes{fill}, []string{"exchange crowd"}},
		{"a new tenant", changes{create}, []string{"exchange new", "rename"}},
		{"a deleted tenant", changes{drop}, []string{"rename", "rename"}},
		{"a changed and deleted tenant", changes{fill, drop}, []string{"rename", "rename"}},
		{"one tenant and its keys", changes{fill, changeKeys}, wholeTree},
		{"one tenant and a neighbor", changes{changeNeighbor, fill}, wholeTree},
		{"a deleted tenant and a neighbor", changes{drop, changeNeighbor}, wholeTree},
		{"a recreated tenant", changes{drop, recreate}, wholeTree},
	} {
		t.Run(c.name, func(t *testing.T) {
			sys := faultdisk.New(nil)
			dir, w, p := publishedNeighbors(t, sys)
			var moves []string
			rewritten := false
			sys.Set(func(call, name string) error {
				switch {
				case name == appliedName:
				case call == "exchange":
					moves = append(moves, call+" "+name)
				case call == "rename":
					moves = append(moves, call)
				case call == "create" && name == "web.json":
					rewritten = true
				case call == "create" && name == "c999.json":
					if a, err := ReadApplied(filepath.Join(dir, dataName)); a.State != StateDone {
						t.Errorf("state while files are staged = %q, %v; want done", a.State, err)
					}
				}
				return nil
			})
			for _, change := range c.changes {
				change(w)
				p.Publish(w.image())
			}
			drain(p)
			if !slices.Equal(moves, c.want) {
				t.Errorf("moves = %q, want %q", moves, c.want)
			}
			if want := slices.Equal(c.want, wholeTree); rewritten != want {
				t.Errorf("the neighbor's client was written again: %t, want %t", rewritten, want)
			}

			w.client("crowd", "c0", 4) // must not go to the old directory
			img, changed := w.image()
			p.Publish(img, changed)
			drain(p)
			wantFiles(t, dir, img)
		})
	}
}

func TestTenantSwapKeepsTheOldDirectoryForSlowReaders(t *testing.T) {
	t.Parallel()
	dir, w, p := publishedNeighbors(t, nil)
	old, err := os.OpenRoot(filepath.Join(dir, "data/tenants/crowd"))
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	for n := uint64(3); n < 6; n++ {
		if _, err := old.Stat("clients/c1.json"); err != nil {
			t.Errorf("after %d swaps: %v", n-3, err)
		}
		w.fill("crowd", n)
		p.Publish(w.image())
		drain(p)
	}
	if left := names(t, filepath.Join(dir, workDirName)); len(left) != 2 {
		t.Errorf("restore.tmp has %q, want the two newest copies", left)
	}
}

// Each obstacle lasts, so the publisher has to find another way to write the files.
func TestTenantSwapFallsBack(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		obstacle   string
		call, name string
		hook       func(dir string) error
	}{
		{"no room for a copy", "create", "c999.json", func(string) error { return unix.ENOSPC }},
		{"the directory cannot be moved", "exchange", "crowd", func(string) error { return unix.EXDEV }},
		{"data is deleted", "create", "c999.json", func(dir string) error { return os.RemoveAll(filepath.Join(dir, dataName)) }},
		{"a staged file is damaged", "create", "c999.json", func(dir string) error {
			staged, _ := filepath.Glob(filepath.Join(dir, workDirName, "*/tenants/crowd/clients/c1.json"))
			return os.Truncate(staged[0], 1)
		}},
	} {
		t.Run(c.obstacle, func(t *testing.T) {
			sys := faultdisk.New(nil)
			dir, w, p := publishedNeighbors(t, sys)
			sys.Set(func(call, name string) error {
				if call == c.call && name == c.name {
					return c.hook(dir)
				}
				return nil
			})
			w.fill("crowd", 3)
			img, changed := w.image()
			p.Publish(img, changed)
			for range 3 {
				p.doNext()
			}
			wantFiles(t, dir, img)
		})
	}
}

func TestOldFilesAreDeletedInSmallSteps(t *testing.T) {
	t.Parallel()
	dir, w, p := publishedNeighbors(t, nil)
	// A foreign directory that is deeper than one step is long must not stall the deletion.
	if err := os.MkdirAll(filepath.Join(dir, "data/tenants/crowd", strings.Repeat("x/", 40)), 0o700); err != nil {
		t.Fatal(err)
	}
	w.drop("crowd")
	img, _ := w.image()
	p.Replace(img)
	drain(p)
	p.work.expireAll()

	entries := func() (n int) {
		work := filepath.Join(dir, workDirName)
		_ = filepath.WalkDir(work, func(path string, _ os.DirEntry, _ error) error {
			if path != work {
				n++
			}
			return nil
		})
		return n
	}
	before := entries()
	if before < exchangeMinFiles {
		t.Fatalf("restore.tmp has %d entries, want at least %d", before, exchangeMinFiles)
	}
	for before > 0 {
		p.doNext()
		after := entries()
		if got, want := before-after, min(before, 32); got != want {
			t.Fatalf("one step deleted %d entries, want %d", got, want)
		}
		before = after
	}
}
