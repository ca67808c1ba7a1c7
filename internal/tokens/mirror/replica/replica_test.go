package replica

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.TempInMemory()
	os.Exit(m.Run())
}

func open(t *testing.T, fs disk.FS, dir string) *Replica {
	t.Helper()
	r, err := Open(fs, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// load returns the state that a new process would find in dir.
func load(t *testing.T, dir string) (*store.Image, error) {
	t.Helper()
	r, err := Open(nil, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	err = r.Load()
	return r.Image(), err
}

// step applies the change with the given index. It writes one of five clients and deletes another.
func step(t *testing.T, r *Replica, index uint64, size int) {
	t.Helper()
	doc := fmt.Sprintf(`{"client_name":%q,"revision":%d}`, strings.Repeat("x", size), index)
	put := Change{Path: store.ClientPath("acme", fmt.Sprint("c", index%5)), Bytes: []byte(doc)}
	deleted := fmt.Sprint("c", (index+2)%5)

	want := cmp.Or(r.Image(), store.NewImage()).Begin()
	if err := want.Load(put.Path, put.Bytes); err != nil {
		t.Fatal(err)
	}
	want.Clients("acme").Delete(deleted) // the client does not exist yet in the first steps

	to := Position{Generation: 1, Index: index, Term: 2, Revision: index + 100}
	if _, err := r.Apply(to, []Change{put, {Path: store.ClientPath("acme", deleted)}}, want.DataSum()); err != nil {
		t.Fatal(err)
	}
}

func syncedStep(t *testing.T, r *Replica, index uint64, size int) {
	t.Helper()
	step(t, r, index, size)
	if err := r.Sync(); err != nil {
		t.Fatal(err)
	}
}

func TestPowerFailureKeepsEverySyncedState(t *testing.T) {
	dir := t.TempDir()
	recorder, err := crash.NewRecorder(dir)
	if err != nil {
		t.Fatal(err)
	}
	r := open(t, recorder, dir)
	digests := map[uint64]string{}
	for index := uint64(1); index <= 12; index++ {
		if index%5 == 0 {
			r.limit = 0 // force a compaction
		}
		syncedStep(t, r, index, 700)
		digests[index] = r.Image().DataDigest()
		recorder.Note(index)
	}
	ops, err := recorder.Ops()
	if err != nil {
		t.Fatal(err)
	}

	state, rng := crash.NewState(), rand.New(rand.NewPCG(1, 2))
	var synced uint64
	for _, op := range ops {
		trees := []*crash.Tree{}
		if op.Kind == crash.Write {
			trees = append(trees, state.Cut(op))
		}
		if op.Kind == crash.Note {
			synced = op.Note.(uint64)
		}
		state.Apply(op)
		for _, tree := range append(trees, state.Kept(), state.Lost(), state.Part(rng), state.Part(rng), state.Part(rng)) {
			after := t.TempDir()
			if err := tree.Put(after); err != nil {
				t.Fatal(err)
			}
			image, err := load(t, after)
			switch {
			case err != nil:
				t.Fatalf("after %s: %v", op, err)
			case image == nil && synced == 0:
			case image == nil || image.Index < synced:
				t.Fatalf("after %s: index %d was synced and is lost", op, synced)
			case image.DataDigest() != digests[image.Index] || image.Revision() != image.Index+100:
				t.Fatalf("after %s: wrong state at index %d", op, image.Index)
			}
		}
	}
}

func TestDamagedFileNeverLoadsAsAWrongState(t *testing.T) {
	dir := t.TempDir()
	r := open(t, nil, dir)
	for index := uint64(1); index <= 4; index++ {
		syncedStep(t, r, index, 1)
	}
	path := filepath.Join(dir, FileName)
	intact, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	check := func(what string, content []byte, harmless bool) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		image, err := load(t, dir)
		if !harmless {
			assert.Nil(t, image, what)
			assert.ErrorIs(t, err, store.ErrIntegrity, what)
		} else if assert.NoError(t, err, what) {
			assert.Equal(t, uint64(4), image.Index, "%s: Index", what)
			assert.Equal(t, r.Image().DataDigest(), image.DataDigest(), what)
		}
	}
	for i := range intact {
		flipped := append([]byte(nil), intact...)
		flipped[i] ^= 0x10
		check(fmt.Sprint("bit flip at ", i), flipped, i >= len(magic) && i < int(headerSize))
		check(fmt.Sprint("truncation at ", i), intact[:i], false)
	}
}

func TestAppendContinuesAfterAnInterruptedWrite(t *testing.T) {
	dir := t.TempDir()
	syncedStep(t, open(t, nil, dir), 1, 10)
	path := filepath.Join(dir, FileName)
	b, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, append(b, "P"+strings.Repeat("\x00", 2000)...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	r := open(t, nil, dir)
	if err := r.Load(); err != nil {
		t.Fatal(err)
	}
	syncedStep(t, r, 2, 10)
	if image, err := load(t, dir); err != nil || image.DataDigest() != r.Image().DataDigest() {
		t.Errorf("the appended state is lost: %v", err)
	}
}

func TestChangeCostsOneAppendAndOneSync(t *testing.T) {
	calls := map[string]int{}
	r := open(t, faultdisk.New(func(call, _ string) error { calls[call]++; return nil }), t.TempDir())
	syncedStep(t, r, 1, 100_000)
	before := r.size
	clear(calls)
	syncedStep(t, r, 2, 10)
	if got := fmt.Sprint(calls); got != "map[datasync:1 pwrite:2]" || r.size-before > 300 {
		t.Errorf("calls %s, %d bytes", got, r.size-before)
	}
}

func TestCompactionBoundsTheFile(t *testing.T) {
	dir := t.TempDir()
	r := open(t, nil, dir)
	for index := uint64(1); index <= 60; index++ {
		syncedStep(t, r, index, 100_000)
	}
	if info, err := os.Stat(filepath.Join(dir, FileName)); err != nil || info.Size() > 2<<20 {
		t.Errorf("after writing 6 MB: %v, %v", info, err)
	}
	if image, err := load(t, dir); err != nil || image.DataDigest() != r.Image().DataDigest() {
		t.Errorf("the state is lost: %v", err)
	}
}

func TestRestartAfterAFailedSyncLoadsNoStaleState(t *testing.T) {
	dir, fs := t.TempDir(), new(faultdisk.Disk)
	r := open(t, fs, dir)
	syncedStep(t, r, 1, 10)
	step(t, r, 2, 10)
	fs.FailOnce(1, unix.ENOSPC)
	if err := r.Sync(); !errors.Is(err, unix.ENOSPC) || r.Synced() {
		t.Fatalf("Sync: %v", err)
	}
	if image, err := load(t, dir); image != nil || err != nil {
		t.Errorf("a restart finds %v, %v", image, err)
	}

	if err := r.Sync(); err != nil {
		t.Fatal(err)
	}
	if image, err := load(t, dir); err != nil || image.DataDigest() != r.Image().DataDigest() {
		t.Errorf("the retry did not store the state: %v", err)
	}
}

func TestApplyAcceptsAnOlderIndexOnlyAfterARecovery(t *testing.T) {
	r := open(t, nil, t.TempDir())
	step(t, r, 10, 1)
	if _, err := r.Apply(Position{Generation: 1, Index: 9}, nil, r.Image().DataSum()); err == nil {
		t.Error("accepted a lower index")
	}
	if _, err := r.Apply(Position{Generation: 2, Index: 3}, nil, r.Image().DataSum()); err != nil {
		t.Errorf("after a recovery: %v", err)
	}
	if _, err := r.Apply(Position{Generation: 1, Index: 11}, nil, r.Image().DataSum()); err == nil {
		t.Error("accepted an earlier generation")
	}
}

func TestApplyRejectsUnpublishedPaths(t *testing.T) {
	r := open(t, nil, t.TempDir())
	for _, path := range []string{"system/tokens/a.json", "tenants/../tenant.json", "../x", ""} {
		doc := []byte("{}")
		if _, err := r.Apply(Position{Index: 1}, []Change{{Path: path, Bytes: doc}}, store.Sum(path, doc)); err == nil || r.Image() != nil {
			t.Errorf("%q: error %v, image %v", path, err, r.Image())
		}
	}
}

func TestApplyRejectsAWrongDigest(t *testing.T) {
	r := open(t, nil, t.TempDir())
	step(t, r, 1, 1)
	before := r.Image()
	extra := Change{Path: store.ClientPath("acme", "web"), Bytes: []byte("{}")}
	if _, err := r.Apply(Position{Generation: 1, Index: 2}, []Change{extra}, before.DataSum()); err == nil || r.Image() != before {
		t.Errorf("error %v, index %d", err, r.Image().Index)
	}
}

// putTenant replaces the state with one tenant and its client, or with nothing if uid is empty.
func putTenant(t *testing.T, r *Replica, uid string) {
	t.Helper()
	changes := []Change{{Path: store.ClientPath("acme", "web")}, {Path: store.TenantPath("acme")}}
	want := store.NewImage().Begin()
	if uid != "" {
		changes[0].Bytes = fmt.Appendf(nil, `{"client_name":"of %s"}`, uid)
		changes[1].Bytes = fmt.Appendf(nil, `{"slug":"acme","uid":%q}`, uid)
		for _, c := range changes {
			if err := want.Load(c.Path, c.Bytes); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := r.Apply(Position{Generation: 1, Index: r.Position().Index + 1}, changes, want.DataSum()); err != nil {
		t.Fatal(err)
	}
}

func TestLostTenantLeavesTheFile(t *testing.T) {
	for _, tt := range []struct {
		name, nextUID  string
		earlierVersion bool // the loss was appended to the file
	}{
		{name: "deleted"},
		{name: "replaced", nextUID: "second"},
		{name: "deleted by an earlier version", earlierVersion: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			r := open(t, nil, dir)
			putTenant(t, r, "first")
			err := r.Sync()
			putTenant(t, r, tt.nextUID)
			if tt.earlierVersion {
				err = errors.Join(err, r.resume(r.size), r.Sync())
				r = open(t, nil, dir)
				err = errors.Join(err, r.Load())
			}
			if err := errors.Join(err, r.Sync()); err != nil {
				t.Fatal(err)
			}

			if content, err := os.ReadFile(filepath.Join(dir, FileName)); err != nil || strings.Contains(string(content), "of first") {
				t.Errorf("the file still has the tenant's client: %q, %v", content, err)
			}
			if image, err := load(t, dir); err != nil || image.TenantUID("acme") != tt.nextUID {
				t.Errorf("the state is wrong or lost: %v", err)
			}
		})
	}
}
