package publish

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// stopped publishes the state to a new directory and closes the publisher.
func stopped(t *testing.T, w *world) (dir string, img *store.Image) {
	t.Helper()
	dir = t.TempDir()
	p := open(t, dir)
	img, _ = w.image()
	p.Start(img)
	wait(t, p, img.Index)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	return dir, img
}

func acme(t *testing.T) *world {
	w := newWorld(t)
	w.tenant("acme", 1, "web", "cli")
	w.tenant("beta", 1, "x")
	return w
}

// At startup, verification is skipped only if the marker file was written since
// the last reboot, reports a finished change and matches the state.
func TestStartVerifiesFilesIfStaleOrAfterAReboot(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fact   string
		boot   string
		change func(dir string, w *world) // runs before the second start
		ready  bool
	}{
		{"same boot, same state", thisRun, func(string, *world) {}, true},
		{"another boot", "boot-2", func(string, *world) {}, false},
		{"the state has moved on", thisRun, func(_ string, w *world) { w.set(store.ClientPath("acme", "web"), 2) }, false},
		{"no marker", thisRun, func(dir string, _ *world) { os.Remove(filepath.Join(dir, "data/.applied")) }, false},
		{"a damaged marker", thisRun, func(dir string, _ *world) { os.Truncate(filepath.Join(dir, "data/.applied"), 100) }, false},
	} {
		w := acme(t)
		dir, _ := stopped(t, w)
		c.change(dir, w)
		img, _ := w.image()
		p := open(t, dir, boot(c.boot))
		p.firstImage = img
		if got := p.filesMatchMarker(); got != c.ready {
			t.Errorf("%s: counts at once: %v, want %v", c.fact, got, c.ready)
		}
		p.Start(img)
		wait(t, p, img.Index)
		wantFiles(t, dir, img)
		if a, err := ReadApplied(filepath.Join(dir, dataName)); err != nil || a.BootID != c.boot {
			t.Errorf("%s: .applied = %+v, %v, want boot id %s", c.fact, a, err, c.boot)
		}
	}
}

// A power failure can leave a marker file of the right length that contains
// only zeros. After one record is written to it, Check must find no damage.
func TestStartRewritesAZeroedMarkerFile(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir, _ := stopped(t, w)
	if err := os.WriteFile(filepath.Join(dir, "data/.applied"), make([]byte, slots.Size), 0o600); err != nil {
		t.Fatal(err)
	}
	p := started(t, dir, w, boot("boot-2"))
	img, _ := w.image()
	if faults, err := p.Check(img, false); err != nil || len(faults) > 0 {
		t.Errorf("a check finds %v, %v", faults, err)
	}
}

// damages lists ways in which users and crashes can damage data/, with the problems
// that Check must report.
var damages = []struct {
	fact   string
	damage func(data string) error
	faults []Mismatch
}{
	{"an edited file", func(d string) error {
		return os.WriteFile(d+"/tenants/acme/clients/web.json", []byte("{}\n"), 0o600)
	}, []Mismatch{{"tenants/acme/clients/web.json", ProblemChanged}}},
	{"a file with one other byte", func(d string) error {
		f, err := os.OpenFile(d+"/keys/beta/jwks.json", os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt([]byte("#"), 50)
		return errors.Join(err, f.Close())
	}, []Mismatch{{"keys/beta/jwks.json", ProblemChanged}}},
	{"an emptied file", func(d string) error {
		return os.Truncate(d+"/tenants/acme/tenant.json", 0)
	}, []Mismatch{{"tenants/acme/tenant.json", ProblemChanged}}},
	{"a lost file", func(d string) error { return os.Remove(d + "/keys/acme/keyset.json") },
		[]Mismatch{{"keys/acme/keyset.json", ProblemMissing}}},
	{"a lost directory", func(d string) error { return os.RemoveAll(d + "/tenants/acme/clients") },
		[]Mismatch{{"tenants/acme/clients/cli.json", ProblemMissing}, {"tenants/acme/clients/web.json", ProblemMissing}}},
	{"a file of somebody's own", func(d string) error { return os.WriteFile(d+"/notes.txt", nil, 0o600) },
		[]Mismatch{{"notes.txt", ProblemForeign}}},
	{"a client that nobody created", func(d string) error {
		return os.WriteFile(d+"/tenants/acme/clients/evil.json", []byte("{}\n"), 0o600)
	}, []Mismatch{{"tenants/acme/clients/evil.json", ProblemForeign}}},
	{"a tree of somebody's own", func(d string) error {
		return errors.Join(os.MkdirAll(d+"/tenants/mine/clients", 0o700), os.WriteFile(d+"/tenants/mine/clients/a.json", nil, 0o600))
	}, []Mismatch{{"tenants/mine", ProblemForeign}}},
	{"a directory with the name of a system document", func(d string) error { return os.Mkdir(d+"/system", 0o700) },
		[]Mismatch{{"system", ProblemForeign}}},
	{"an empty directory", func(d string) error { return os.Mkdir(d+"/keys/empty", 0o700) },
		[]Mismatch{{"keys/empty", ProblemForeign}}},
	{"a scratch file of a crash", func(d string) error { return os.WriteFile(d+"/tenants/.tmp", nil, 0o600) },
		[]Mismatch{{"tenants/.tmp", ProblemForeign}}},
	{"a file that became a link", func(d string) error {
		name := d + "/tenants/acme/clients/web.json"
		return errors.Join(os.Rename(name, d+"/../copy.json"), os.Symlink("../../../../copy.json", name))
	}, []Mismatch{{"tenants/acme/clients/web.json", ProblemChanged}}},
	{"a directory that became a link", func(d string) error {
		name := d + "/tenants/acme"
		return errors.Join(os.Rename(name, d+"/../copy"), os.Symlink("../../copy", name))
	}, []Mismatch{
		{"tenants/acme", ProblemForeign}, {"tenants/acme/clients/cli.json", ProblemMissing},
		{"tenants/acme/clients/web.json", ProblemMissing}, {"tenants/acme/scopes/read%3A%41ll.json", ProblemMissing},
		{"tenants/acme/tenant.json", ProblemMissing},
	}},
	{"a file that became a directory", func(d string) error {
		name := d + "/keys/beta/keyset.json"
		return errors.Join(os.Remove(name), os.MkdirAll(name+"/in/it", 0o700))
	}, []Mismatch{{"keys/beta/keyset.json", ProblemChanged}}},
	{"a directory that became a file", func(d string) error {
		return errors.Join(os.RemoveAll(d+"/keys"), os.WriteFile(d+"/keys", nil, 0o600))
	}, []Mismatch{
		{"keys", ProblemForeign}, {"keys/acme/jwks.json", ProblemMissing}, {"keys/acme/keyset.json", ProblemMissing},
		{"keys/beta/jwks.json", ProblemMissing}, {"keys/beta/keyset.json", ProblemMissing},
	}},
	{"a pipe in the place of a file", func(d string) error {
		name := d + "/tenants/beta/tenant.json"
		return errors.Join(os.Remove(name), unix.Mkfifo(name, 0o600))
	}, []Mismatch{{"tenants/beta/tenant.json", ProblemChanged}}},
	{"a file that all may read", func(d string) error { return os.Chmod(d+"/keys/acme/keyset.json", 0o644) },
		[]Mismatch{{"keys/acme/keyset.json", ProblemMode}}},
	{"a directory that all may enter", func(d string) error { return os.Chmod(d+"/tenants/acme", 0o755) },
		[]Mismatch{{"tenants/acme", ProblemMode}}},
	{"a link to a file outside, added", func(d string) error { return os.Symlink("/etc/passwd", d+"/tenants/acme/clients/p.json") },
		[]Mismatch{{"tenants/acme/clients/p.json", ProblemForeign}}},
	{"a second name of a document", func(d string) error {
		return os.Link(d+"/tenants/acme/tenant.json", d+"/tenants/acme/clients/tenant.json")
	}, []Mismatch{{"tenants/acme/clients/tenant.json", ProblemForeign}}},
	{"nothing", func(string) error { return nil }, nil},
}

func TestStartRepairsDamagedFiles(t *testing.T) {
	t.Parallel()
	w := acme(t)
	for _, c := range damages {
		for _, id := range []string{thisRun, "boot-2"} {
			dir, img := stopped(t, w)
			if err := c.damage(filepath.Join(dir, dataName)); err != nil {
				t.Fatal(err)
			}
			p := open(t, dir, boot(id))
			p.Start(img)
			wait(t, p, img.Index)
			if faults, err := p.Check(img, false); err != nil || len(faults) > 0 {
				t.Errorf("%s (%s): still wrong: %v, %v", c.fact, id, faults, err)
			}
			wantFiles(t, dir, img)
			assert.NoError(t, p.Close(), "%s (%s)", c.fact, id)
			if t.Failed() {
				t.Fatalf("after %s (%s)", c.fact, id)
			}
		}
	}
}

func TestStartRemovesStrayDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "data/tenants/acme/deep/er"), 0o755); err != nil {
		t.Fatal(err)
	}
	w := acme(t)
	p := started(t, dir, w)
	img := w.publish(p)
	wantFiles(t, dir, img)
}

func TestLargeRepairIsAtomic(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.tenant("acme", 1)
	for i := range exchangeMinFiles {
		w.set(store.ClientPath("acme", strings.Repeat("c", 1+i%20)+string(rune('a'+i%26))+strings.Repeat("d", i/26)), 1)
	}
	dir, img := stopped(t, w)
	if err := os.RemoveAll(filepath.Join(dir, "data/tenants")); err != nil {
		t.Fatal(err)
	}
	f := new(faulty)
	exchanged := 0
	p := open(t, dir, boot("boot-2"), via(f))
	f.set(func(call, name string) error {
		if call == "exchange" && name == dataName {
			exchanged++
		}
		return nil
	})
	p.Start(img)
	wait(t, p, img.Index)
	f.set(nil)
	if exchanged != 1 {
		t.Errorf("data/ was exchanged %d times, want once", exchanged)
	}
	wantFiles(t, dir, img)
}

// Changes that arrive during verification are published when it finishes.
func TestChangesDuringVerificationArePublishedLater(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir, first := stopped(t, w)
	p := open(t, dir, boot("boot-2"))
	w.set(store.ClientPath("acme", "web"), 2)
	p.Publish(w.image())
	if st := p.Status(); st.Ready || st.PublishedIndex != 0 {
		t.Errorf("status before the start: %+v", st)
	}
	p.Start(first)
	w.drop("beta")
	img := w.publish(p)
	wantFiles(t, dir, img)
}

// Readers never see the state go backward. If the node's state is older than
// the files, the publisher waits for a newer state.
func TestStartWaitsIfTheStateIsOlderThanTheFiles(t *testing.T) {
	t.Parallel()
	w := acme(t)
	old, _ := w.image()
	w.set(store.ClientPath("acme", "web"), 9)
	w.tenant("gamma", 1)
	dir, newer := stopped(t, w)
	for _, id := range []string{thisRun, "boot-2"} {
		p := open(t, dir, boot(id))
		p.Start(old)
		if id == thisRun {
			poll.Until(t, patience, "it waits", func() bool {
				_, err := p.Check(nil, true) // returns once the publisher's goroutine has run
				return errors.Is(err, store.ErrUnavailable)
			})
			if st := p.Status(); st.Ready {
				t.Error("files that are newer than the state count")
			}
			wantFiles(t, dir, newer)
			p.Publish(newer, nil)
			wait(t, p, newer.Index)
			wantFiles(t, dir, newer)
		} else { // after a reboot, no reader has seen the newer files
			wait(t, p, old.Index)
			if got := files(t, dir); got["tenants/gamma/tenant.json"] != "" {
				t.Error("a tenant of a newer state is left")
			}
		}
		if err := p.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOpenRejectsUnusableDirectories(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fact  string
		make  func(dir string) error
		says  string
		exact error
	}{
		{"the files of another cluster", func(dir string) error {
			p, err := Open(Config{Dir: dir, ClusterID: "another", Group: -1})
			if err != nil {
				return err
			}
			p.Start(store.NewImage())
			return p.Close()
		}, "another", store.ErrIntegrity},
		{"a data/ that is a link", func(dir string) error {
			return errors.Join(os.Mkdir(dir+"/elsewhere", 0o700), os.Symlink("elsewhere", dir+"/data"))
		}, "link", nil},
		{"a data/ that is a file", func(dir string) error { return os.WriteFile(dir+"/data", nil, 0o600) }, "not a directory", nil},
		{"a directory that is not there", os.Remove, "no such file", nil},
	} {
		dir := t.TempDir()
		require.NoError(t, c.make(dir), c.fact)
		_, err := Open(Config{Dir: dir, ClusterID: cluster, Group: -1})
		assert.ErrorContains(t, err, c.says, c.fact)
		if c.exact != nil {
			assert.ErrorIs(t, err, c.exact, c.fact)
		}
	}
}

func TestOpenRemovesLeftovers(t *testing.T) {
	t.Parallel()
	w := acme(t)
	dir, img := stopped(t, w)
	for _, name := range []string{"restore.tmp/1/tenants/acme", "restore.tmp/2"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"restore.tmp/1/tenants/acme/tenant.json", "restore.tmp/3"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	open(t, dir)
	if left := names(t, dir); len(left) != 1 {
		t.Errorf("the directory holds %v, want only data", left)
	}
	wantFiles(t, dir, img)
}

// Without a boot ID, each process generates its own, so that files are never trusted
// without verification.
func TestUnreadableBootIDIsReplacedByAUniqueOne(t *testing.T) {
	t.Parallel()
	hidden := filepath.Join(t.TempDir(), "boot_id")
	one, err := bootID(hidden)
	if err == nil || one == "" {
		t.Errorf("without a file: %q, %v", one, err)
	}
	if other, _ := bootID(hidden); other == one {
		t.Errorf("two processes both have %q", one)
	}
}

// The user may not be allowed to chmod a mounted volume. Open accepts it if the group
// can already enter it.
func TestOpenAcceptsAVolumeAccessibleToTheGroup(t *testing.T) {
	t.Parallel()
	for mode, want := range map[os.FileMode]bool{0o770: true, 0o760: false} {
		dir := t.TempDir()
		if err := os.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
		f, first := new(faulty), true
		f.set(func(call, _ string) error {
			if call == "chmod" && first {
				first = false
				return unix.EPERM
			}
			return nil
		})
		p, err := Open(Config{Dir: dir, ClusterID: cluster, Group: ownGroup(), Disk: f})
		if (err == nil) != want {
			t.Errorf("mode %04o: %v", mode, err)
		}
		if err == nil {
			p.Close()
		}
	}
}

func TestWaitReportsAMissingStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := open(t, t.TempDir()).Wait(ctx, 1); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "not been started") {
		t.Errorf("Wait = %v, want the context's error and the reason", err)
	}
}

// Without room for a second tree, a snapshot is written in place. The verification that was already running
// does not find the files that the snapshot changes.
func TestSnapshotDuringVerificationIsPublishedInPlace(t *testing.T) {
	t.Parallel()
	w, sys := neighbors(t), new(faulty)
	dir, img := stopped(t, w)
	p := stepped(t, dir, img, via(sys), boot("boot-2"))
	sys.set(func(call, name string) error {
		if call == "create" && name == "c1.json" { // an update in place creates temporary names
			return unix.ENOSPC
		}
		return nil
	})
	p.Replace(img)
	for !p.Status().Degraded && p.doNext() {
	}
	p.doNext() // starts the next verification

	w.client("quiet", "web", 2)
	img, _ = w.image()
	p.Replace(img)
	drain(p)
	wantFiles(t, dir, img)
}
