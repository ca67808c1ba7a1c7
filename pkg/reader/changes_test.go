package reader_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// A program that reads only the changed documents ends up with the same clients as one
// that reads everything, even after the change list wraps around, a restart or a
// restore.
func TestChangesSupportsIncrementalReads(t *testing.T) {
	boot := ""
	if !platform.Linux {
		boot = "one-boot" // otherwise, each start counts as a reboot and causes a full read
	}
	w := newWorld(t)
	w.acme()
	w.start(boot)
	r := w.reader()
	random := rand.New(rand.NewPCG(3, 4))
	name := func(n int) string { return fmt.Sprint(n, strings.Repeat("X", 70)) } // 212 bytes as a file name

	known, missed, m := map[string]uint64{}, 0, reader.Marker{}
	follow := func() {
		changed, now, err := r.Changes(m)
		if errors.Is(err, reader.ErrMissed) {
			missed++
			clear(known)
			ids, err := r.Clients("acme")
			w.fatal(err)
			for _, id := range ids {
				changed = append(changed, reader.Ref{Kind: "client", Tenant: "acme", Name: id})
			}
		} else {
			w.fatal(err)
		}
		for _, ref := range changed {
			c, err := r.Client(ref.Tenant, ref.Name)
			if errors.Is(err, reader.ErrNotFound) || ref.Kind != "client" {
				delete(known, ref.Name)
				continue
			}
			w.fatal(err)
			known[ref.Name] = c.Revision
		}
		m = now
	}

	want := map[string]uint64{"web": 1, "Legacy~1": 1}
	for revision := uint64(2); revision < 500; revision++ {
		id := name(random.IntN(30))
		if _, ok := want[id]; ok && random.IntN(3) == 0 {
			w.fatal(w.tx.Clients("acme").Delete(id))
			delete(want, id)
		} else {
			w.client("acme", id, revision)
			want[id] = revision
		}
		if random.IntN(100) == 0 {
			w.replace()
		} else {
			w.publish()
		}
		if random.IntN(20) == 0 {
			w.stop()
			w.start(boot)
		}
		if random.IntN(3) > 0 {
			continue
		}

		follow()
		if fmt.Sprint(known) != fmt.Sprint(want) {
			t.Fatalf("at revision %d: known %v\nwant %v", revision, known, want)
		}
	}
	if missed > 15 { // a full read is expected at first and after each restore
		t.Errorf("everything was read %d times", missed)
	}
}

func TestCacheSeesAChangeWhoseListIsLost(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"removed":    os.Remove,
		"recreated":  func(path string) error { return os.WriteFile(path, make([]byte, 64<<10), 0o600) },
		"other size": func(path string) error { return os.WriteFile(path, make([]byte, 128<<10), 0o600) },
	} {
		w := newWorld(t)
		w.acme()
		w.start("")
		c := reader.NewCache(w.reader())
		_, _, err := c.Usable("acme", "web")
		w.fatal(err)
		w.client("acme", "web", 2, func(c *store.Client) { c.Enabled = false })
		w.publish()
		w.fatal(lose(filepath.Join(w.dir, "data.changes")))
		if _, _, err := c.Usable("acme", "web"); err != reader.ErrDisabled {
			t.Errorf("%s: Usable = %v, want ErrDisabled", name, err)
		}
	}
}
