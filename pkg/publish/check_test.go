package publish

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// Check finds edited or damaged files, and repairs them on request.
func TestCheckFindsAndRepairsDamagedFiles(t *testing.T) {
	t.Parallel()
	for _, c := range append(damages,
		struct {
			fact   string
			damage func(data string) error
			faults []Mismatch
		}{"a lost marker", func(d string) error { return os.Remove(d + "/.applied") }, []Mismatch{{".applied", ProblemForeign}}},
		struct {
			fact   string
			damage func(data string) error
			faults []Mismatch
		}{"a data/ that was taken away", func(d string) error { return os.Rename(d, d+".away") }, []Mismatch{{".", ProblemForeign}}},
		struct {
			fact   string
			damage func(data string) error
			faults []Mismatch
		}{"a data/ that was put in its place", func(d string) error {
			if err := os.Rename(d, d+".away"); err != nil {
				return err
			}
			return os.CopyFS(d, os.DirFS(d+".away"))
		}, []Mismatch{{".", ProblemForeign}}},
		struct {
			fact   string
			damage func(data string) error
			faults []Mismatch
		}{"a data/ that all may enter", func(d string) error { return os.Chmod(d, 0o755) }, []Mismatch{{".", ProblemMode}}},
	) {
		w := acme(t)
		dir := t.TempDir()
		p := started(t, dir, w)
		img := w.publish(p)
		if err := c.damage(filepath.Join(dir, dataName)); err != nil {
			t.Fatal(err)
		}
		for _, repair := range []bool{false, true} {
			got, err := p.Check(img, repair)
			if err != nil || !slices.Equal(got, c.faults) {
				t.Errorf("%s, repair %v: %v, %v, want %v", c.fact, repair, got, err, c.faults)
			}
		}
		if got, err := p.Check(img, false); err != nil || len(got) > 0 {
			t.Errorf("%s: after the repair: %v, %v", c.fact, got, err)
		}
		wantFiles(t, dir, img)
		w.set(store.ClientPath("acme", "web"), 7)
		wantFiles(t, dir, w.publish(p))
		if t.Failed() {
			t.Fatalf("after %s", c.fact)
		}
	}
}

// The test flips bits in the marker file, truncates it and changes its mode
// while the node runs.
func TestCheckFindsADamagedMarkerFile(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir := t.TempDir()
	p := started(t, dir, w)
	w.set(store.ClientPath("acme", "web"), 3)
	img := w.publish(p) // both marker slots are now in use
	path := filepath.Join(dir, dataName, appliedName)
	flip := func(i int) error {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt([]byte{b[i] ^ 4}, int64(i))
		return errors.Join(err, f.Close())
	}
	for _, c := range []struct {
		fact    string
		damage  func() error
		problem string
	}{
		{"a bit of the first slot", func() error { return flip(20) }, ProblemChanged},
		{"a bit of the second slot", func() error { return flip(slots.SlotSize + 20) }, ProblemChanged},
		{"a bit of each", func() error { return errors.Join(flip(100), flip(slots.Size-1)) }, ProblemChanged},
		{"nothing left", func() error { return os.Truncate(path, 0) }, ProblemChanged},
		{"a mode", func() error { return os.Chmod(path, 0o666) }, ProblemMode},
	} {
		if err := c.damage(); err != nil {
			t.Fatal(err)
		}
		want := []Mismatch{{appliedName, c.problem}}
		for _, repair := range []bool{false, true} {
			if got, err := p.Check(img, repair); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, repair %v: %v, %v, want %v", c.fact, repair, got, err, want)
			}
		}
		if got, err := p.Check(img, false); err != nil || len(got) > 0 {
			t.Errorf("%s: after the repair: %v, %v", c.fact, got, err)
		}
		wantFiles(t, dir, img)
	}
}

// A file's owner is checked, because the owner can modify the file.
func TestCheckFindsAWrongFileOwner(t *testing.T) {
	t.Parallel()
	privilege.NeedRoot(t, "change a file's owner")
	w := acme(t)
	dir := t.TempDir()
	p := started(t, dir, w)
	img := w.publish(p)
	path := filepath.Join(dir, dataName, store.TenantPath("acme"))
	if err := os.Chown(path, 65534, -1); err != nil {
		t.Fatal(err)
	}
	want := []Mismatch{{store.TenantPath("acme"), ProblemMode}}
	if got, err := p.Check(img, true); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if got, err := p.Check(img, false); err != nil || len(got) > 0 {
		t.Errorf("after the repair: %v, %v", got, err)
	}
}

// Check can compare the files with a state that was never passed to Publish.
func TestCheckComparesFilesWithAnUnpublishedState(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir := t.TempDir()
	p := started(t, dir, w)
	w.drop("beta")
	w.set(store.ClientPath("acme", "web"), 2)
	img, _ := w.image()
	want := []Mismatch{{"keys/beta", ProblemForeign}, {"tenants/acme/clients/web.json", ProblemChanged}, {"tenants/beta", ProblemForeign}}
	got, err := p.Check(img, true)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	wait(t, p, img.Index)
	wantFiles(t, dir, img)
}

// Check does not report concurrent changes as damage.
func TestCheckToleratesConcurrentChanges(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir := t.TempDir()
	p := started(t, dir, w)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 20 {
			if got, err := p.Check(nil, false); err != nil || len(got) > 0 {
				t.Errorf("got %v, %v, want no fault", got, err)
			}
		}
	}()
	for n := uint64(2); ; n++ {
		w.set(store.ClientPath("acme", "web"), n)
		if n%2 == 0 {
			w.tenant("flicker", n, "a")
		} else {
			w.drop("flicker")
		}
		img := w.publish(p)
		select {
		case <-done:
			wantFiles(t, dir, img)
			return
		default:
		}
	}
}
