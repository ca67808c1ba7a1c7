package publish

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// rigidDisks are file systems that cannot rename or exchange some directories. After a
// reboot, no reader uses the files until they are verified.
var rigidDisks = []struct {
	fact  string
	boot  string
	image bool  // data/ is part of a container image
	plain error // error that every exchange returns
}{
	{"an image of this boot", thisRun, true, nil},
	{"an image of another boot", "boot-2", true, nil},
	{"no exchange: EINVAL", thisRun, false, unix.EINVAL},
	{"no exchange: ENOSYS, another boot", "boot-2", false, unix.ENOSYS},
}

// fix makes data/ immovable, as if it were part of a container image.
func fix(t *testing.T, sys *faultdisk.Rigid, dir string) {
	t.Helper()
	if err := sys.Fix(filepath.Join(dir, dataName)); err != nil {
		t.Fatal(err)
	}
}

// Publishing works without directory renames, even if the process is killed
// partway through.
func TestPublishWorksIfDirectoriesCannotBeMoved(t *testing.T) {
	t.Parallel()
	for _, d := range rigidDisks {
		for _, l := range transitions {
			for n, killed := 0, true; killed; n += 3 {
				w := acme(t)
				dir, old := stopped(t, w)
				sys := &faultdisk.Rigid{NoExchange: d.plain}
				if d.image {
					fix(t, sys, dir)
				}
				p := open(t, dir, via(sys), boot(d.boot), logTo(auditor{t: t}))
				p.work.grace = 0
				before, _ := w.image()
				p.Start(before)
				wait(t, p, before.Index)
				l.change(w)
				img, changed := w.image()
				was := sys.KillAfter(n)
				l.publish(p, img, changed)
				poll.Until(t, patience, "published or killed", func() bool {
					st := p.Status()
					return st.PublishedIndex == img.Index || st.Degraded
				})
				p.Close()
				killed = was()
				if !killed && p.Status().Degraded {
					t.Errorf("degraded: %s", p.Status().Err)
				}
				wantMixture(t, dir, old, img)

				sys.Set(nil)
				next := open(t, dir, via(sys), boot(d.boot))
				next.Start(img)
				wait(t, next, img.Index)
				wantFiles(t, dir, img)
				if err := next.Close(); err != nil {
					t.Error(err)
				}
				if left := names(t, dir); len(left) != 1 {
					t.Errorf("the directory holds %v, want only data", left)
				}
				if t.Failed() {
					t.Fatalf("%s, %s, killed after step %d", d.fact, l.fact, n)
				}
			}
		}
	}
}

// After a reboot, a data/ from a container image is recreated before readers use it,
// so that later changes can be exchanged atomically.
func TestImmovableDataDirIsRecreatedAfterAReboot(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir, _ := stopped(t, w)
	sys := new(faultdisk.Rigid)
	fix(t, sys, dir)
	p := started(t, dir, w, via(sys), boot("boot-2"))
	if sys.IsFixed(unix.AT_FDCWD, filepath.Join(dir, dataName)) || p.immovable {
		t.Error("data/ is still that of the image")
	}

	exchanges := 0
	sys.Set(func(call, name string) error {
		if call == "exchange" && name == dataName {
			exchanges++
		}
		return nil
	})
	w.set(store.ClientPath("acme", "web"), 2)
	img, _ := w.image()
	p.Replace(img)
	wait(t, p, img.Index)
	wantFiles(t, dir, img)
	if exchanges != 1 {
		t.Errorf("a whole state took %d exchanges of data/, want 1", exchanges)
	}
}
