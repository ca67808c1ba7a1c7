package publish

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// transition is one way for the files to change from one state to the next.
type transition struct {
	fact    string
	change  func(w *world)
	publish func(p *Publisher, img *store.Image, changed []string)
}

var transitions = []transition{
	{"documents that change", func(w *world) {
		w.set(store.ClientPath("acme", "web"), 2)
		w.set(store.KeysetPath("acme"), 2)
		w.tx.Clients("acme").Delete("cli")
	}, (*Publisher).Publish},
	{"a tenant that comes", func(w *world) { w.tenant("gamma", 1, "g") }, (*Publisher).Publish},
	{"a tenant that goes", func(w *world) { w.drop("acme") }, (*Publisher).Publish},
	{"a tenant that is made again", func(w *world) { w.drop("acme"); w.tenant("acme", 2, "new") }, (*Publisher).Publish},
	{"an installed snapshot", func(w *world) {
		w.drop("acme")
		w.tenant("gamma", 1, "g")
		w.set(store.ClientPath("beta", "x"), 2)
	}, func(p *Publisher, img *store.Image, _ []string) { p.Replace(img) }},
	{"an idle index", func(*world) {}, func(p *Publisher, img *store.Image, _ []string) { p.Idle(img.Index) }},
	{"a large change of two tenants", func(w *world) {
		w.drop("acme")
		w.set(store.ClientPath("beta", "x"), 2)
	}, publishAsLarge},
	{"a large change of one tenant", func(w *world) {
		w.set(store.ClientPath("acme", "web"), 2)
		w.tx.Clients("acme").Delete("cli")
	}, publishAsLarge},
	{"the deletion of a large tenant", func(w *world) { w.drop("acme") }, publishAsLarge},
}

// publishAsLarge publishes a small change in the way of a large one, which replaces whole directories.
func publishAsLarge(p *Publisher, img *store.Image, changed []string) {
	p.enqueue(func(b *batch) {
		b.setImage(img)
		b.add(changed...)
		b.large = true
	})
}

// A process that is killed at any step leaves only complete files of the old or the
// new state. The next process brings them to the new state.
func TestPublishSurvivesAKillAtEveryStep(t *testing.T) {
	t.Parallel()
	for _, l := range transitions {
		for n, killed := 0, true; killed; n++ {
			w := acme(t)
			dir, old := stopped(t, w)
			f := new(faulty)
			p := open(t, dir, via(f))
			p.work.grace = 0 // also cover the deletion of old trees
			before, _ := w.image()
			p.Start(before)
			wait(t, p, before.Index)
			l.change(w)
			img, changed := w.image()
			was := f.KillAfter(n)
			l.publish(p, img, changed)
			poll.Until(t, patience, "published or killed", func() bool {
				st := p.Status()
				return st.PublishedIndex == img.Index || st.Degraded
			})
			p.Close() // has no effect on the disk after the kill
			killed = was()

			wantMixture(t, dir, old, img)
			next := open(t, dir)
			next.Start(img)
			wait(t, next, img.Index)
			if faults, err := next.Check(img, false); err != nil || len(faults) > 0 {
				t.Errorf("Check = %v, %v; want no faults", faults, err)
			}
			wantFiles(t, dir, img)
			if err := next.Close(); err != nil {
				t.Error(err)
			}
			if left := names(t, dir); len(left) != 1 {
				t.Errorf("the directory holds %v, want only data", left)
			}
			if t.Failed() {
				t.Fatalf("%s, killed after step %d", l.fact, n)
			}
			if n > 500 {
				t.Fatalf("%s: does not end", l.fact)
			}
		}
	}
}

// wantMixture checks that every file is a complete document of either the old or the
// new state.
func wantMixture(t *testing.T, dir string, old, img *store.Image) {
	t.Helper()
	a, b := want(old), want(img)
	for name, got := range files(t, dir) {
		if strings.HasSuffix(name, "/") {
			continue // a directory may still be empty
		}
		if was, ok := a[name]; ok && got == was {
			continue
		}
		if is, ok := b[name]; ok && got == is {
			continue
		}
		t.Errorf("%s is of neither state: %.60q", name, got)
	}
	// If the marker file reports a finished change, the files must match the state
	// that it names.
	if rec, err := ReadApplied(filepath.Join(dir, dataName)); err == nil && rec.State == StateDone {
		is := files(t, dir)
		switch {
		case rec.Index >= img.Index:
			wantFiles(t, dir, img)
		case rec.Digest != old.DataDigest():
			t.Errorf(".applied has digest %.12s at index %d, want that of the old state", rec.Digest, rec.Index)
		default:
			for name, was := range a {
				if is[name] != was {
					t.Errorf(".applied says done at index %d, but %s has changed", rec.Index, name)
				}
			}
		}
	}
}

// The process is killed while it verifies the files after a reboot. The marker
// file must not get the new boot ID until verification has finished.
func TestVerificationSurvivesAKillAtEveryStep(t *testing.T) {
	t.Parallel()
	for n, killed := 0, true; killed; n++ {
		w := acme(t)
		dir, _ := stopped(t, w)
		data := filepath.Join(dir, dataName)
		if err := errors.Join(os.WriteFile(data+"/tenants/acme/clients/web.json", nil, 0o600),
			os.Mkdir(data+"/tenants/mine", 0o700), os.Remove(data+"/keys/beta/jwks.json")); err != nil {
			t.Fatal(err)
		}
		w.drop("acme")
		img, _ := w.image()
		f := new(faulty)
		p := open(t, dir, via(f), boot("boot-2"))
		was := f.KillAfter(n)
		p.Start(img)
		poll.Until(t, patience, "verified or killed", func() bool { st := p.Status(); return st.Ready || st.Degraded })
		ready := p.Status().Ready
		p.Close()
		killed = was()
		if rec, err := ReadApplied(data); !ready && err == nil && rec.BootID != thisRun {
			wantFiles(t, dir, img) // killed just after the marker's last byte was written
		}
		next := open(t, dir, boot("boot-2"))
		next.Start(img)
		wait(t, next, img.Index)
		wantFiles(t, dir, img)
		if t.Failed() {
			t.Fatalf("killed after step %d", n)
		}
		next.Close()
	}
}
