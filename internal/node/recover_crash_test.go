package node

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// startsAs starts a node without Raft, checks that its state equals shown, and
// returns its recovery generation.
func startsAs(dir string, shown *store.Image) (generation uint64, err error) {
	n, _, err := bootState(Config{
		Dir:    dir,
		Name:   "n1",
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
		Stop:   func(err error) { panic(err) },
	})
	if err != nil {
		return 0, err
	}
	img, now := n.Image(), n.self.Generation
	if img.DataDigest() != shown.DataDigest() || img.Index < shown.Index {
		err = fmt.Errorf("it shows %d, %.8s, and had shown %d, %.8s",
			img.Index, img.DataDigest(), shown.Index, shown.DataDigest())
	}
	if f := clusterinfo.ClusterInfo(img); err == nil && f.Generation != now {
		err = fmt.Errorf("its state is of generation %d, it of %d", f.Generation, now)
	}
	if closing := stopState(n); err == nil {
		err = closing
	}
	return now, err
}

// A recovery that is killed at any disk write leaves either the old directory or the
// new one, and can be repeated.
func TestRecoverSurvivesAKillAtEveryStep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole, shown := aloneNode(t)
	base := memoryDir(t)
	seen := map[uint64]int{}
	for n, killed := 0, true; killed; n++ {
		dir := filepath.Join(base, fmt.Sprint(n))
		copyTo(t, dir, whole)
		s := survey(t, dir)
		var f faultdisk.Disk
		was := f.KillAfter(n)
		r, err := recovery.RecoverOn(&f, s, time.Now())
		s.Close()
		if killed = was(); killed != (err != nil) {
			t.Fatalf("killed after %d steps: %v, recovered %+v, %v", n, killed, r, err)
		}
		// The node starts with either the state before the recovery or the state after
		// it.
		start := dir + "-started"
		copyTo(t, start, dir)
		generation, err := startsAs(start, shown)
		if err != nil {
			t.Fatalf("killed after %d steps, it does not start: %v", n, err)
		}
		for before := range seen {
			if before > generation {
				t.Errorf("after %d steps it is of generation %d again", n, generation)
			}
		}
		seen[generation]++
		if _, err := os.Lstat(filepath.Join(start, recovery.UnfinishedRaft)); err == nil {
			t.Errorf("after %d steps the start leaves %s", n, recovery.UnfinishedRaft)
		}
		// Run the recovery again.
		if killed {
			s := survey(t, dir)
			begun := s.Begun != 0
			r, err := s.Recover(time.Now())
			if err != nil {
				t.Fatalf("killed after %d steps, and done again: %v", n, err)
			}
			if r.Resumed != begun {
				t.Errorf("killed after %d steps, and done again: resumed %t", n, r.Resumed)
			}
			s.Close()
		}
		if again, err := startsAs(dir, shown); err != nil || again < 2 {
			t.Fatalf("killed after %d steps, and done again, it is of generation %d, %v", n, again, err)
		}
		os.RemoveAll(dir)
		os.RemoveAll(start)
	}
	assert.GreaterOrEqual(t, seen[1], 10, "starts in generation 1")
	assert.GreaterOrEqual(t, seen[2], 10, "starts in generation 2")
	assert.Len(t, seen, 2, "starts by generation")
}

// Power is lost while the recovered files are being moved into place.
func TestRecoverSurvivesAPowerLoss(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole, shown := aloneNode(t)
	base := memoryDir(t)
	ready := filepath.Join(base, "ready")
	copyTo(t, ready, whole)
	s := survey(t, ready)
	var f faultdisk.Disk
	f.Set(func(call, name string) error {
		if _, err := os.Lstat(filepath.Join(ready, recovery.File)); err == nil && call != "sync" {
			return faultdisk.ErrKilled // the recovery is committed, but nothing has been moved yet
		}
		return nil
	})
	if _, err := recovery.RecoverOn(&f, s, time.Now()); err == nil {
		t.Fatal("it was not killed")
	}
	s.Close()

	dir := filepath.Join(base, "n1")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	recorder, err := crash.NewRecorder(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := rewrite(recorder, ready, dir); err != nil {
		t.Fatal(err)
	}
	recorder.Note("the directory is there")
	d := &nodedir.Dir{Path: dir, Disk: recorder}
	if r, err := recovery.Finish(d); err != nil || r == nil {
		t.Fatal(err)
	}
	ops, err := recorder.Ops()
	if err != nil {
		t.Fatal(err)
	}
	state, began, tried := crash.NewState(), false, 0
	for k, o := range append(ops, &crash.Op{Kind: crash.Note, Note: "the end"}) {
		if o.Kind == crash.Note && !began {
			began = true
			state.SyncAll()
			continue
		}
		if began {
			trees := map[string]*crash.Tree{"killed": state.Kept(), "lost": state.Lost()}
			for seed := range uint64(10) {
				trees[fmt.Sprint("part ", seed)] = state.Part(rand.New(rand.NewPCG(uint64(k), seed)))
			}
			for what, tree := range trees {
				dir := filepath.Join(base, "start")
				if err := tree.Put(dir); err != nil {
					t.Fatal(err)
				}
				if generation, err := startsAs(dir, shown); err != nil || generation != 2 {
					t.Errorf("before call %d (%s), %s: of generation %d, %v", k, o, what, generation, err)
				}
				os.RemoveAll(dir)
				tried++
			}
		}
		if o.Kind != crash.Note {
			state.Apply(o)
		}
	}
	if tried < 200 {
		t.Errorf("only %d were tried", tried)
	}
}

// rewrite copies a directory, making all writes through fs.
func rewrite(fs disk.FS, from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	dir, err := disk.Open(to)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	for _, e := range entries {
		if e.IsDir() {
			if err := fs.Mkdir(dir, e.Name(), 0o700); err != nil {
				return err
			}
			if err := rewrite(fs, filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
				return err
			}
			continue
		}
		b, err := os.ReadFile(filepath.Join(from, e.Name()))
		if err != nil {
			return err
		}
		fd, err := fs.Create(dir, e.Name(), 0o600)
		if err != nil {
			return err
		}
		err = fs.Write(fd, b)
		unix.Close(fd)
		if err != nil {
			return err
		}
	}
	return nil
}
