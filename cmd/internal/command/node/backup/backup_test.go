package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// node is a fake node with an empty state at a given revision.
type node struct {
	name, cluster string
	revision      uint64
	term          uint64 // 0 means 1
	age           time.Duration
	full          bool
	unreadable    error
	diverged      *store.Error
}

func (n *node) Readable() error          { return n.unreadable }
func (n *node) CheckState() *store.Error { return n.diverged }

func (n *node) Image() *store.Image {
	tx := store.NewImage().Begin()
	tx.SetCounters(store.Counters{Revision: n.revision, Time: 1, Level: 1})
	img, _ := tx.Freeze(n.revision, max(n.term, 1))
	return img
}

func (n *node) WriteArchive(w io.Writer, img *store.Image) (snapshot.Manifest, error) {
	return snapshot.ManifestOf(img, n.ClusterID()), snapshot.Write(w, img, n.ClusterID())
}

func (n *node) Name() string                    { return n.name }
func (n *node) ClusterID() string               { return n.cluster + "-0000-4000-8000-000000000000" }
func (n *node) Leads() bool                     { return false }
func (n *node) SinceContact() time.Duration     { return n.age }
func (n *node) HasRoomForCopy(string, int) bool { return !n.full }

func newKeeper(dir string, n *node, clock *time.Time) *Keeper {
	if n.name == "" {
		n.name, n.cluster = "n1", "3c1e8f2a"
	}
	return New(Options{Dir: dir, Every: time.Hour, Keep: 2, Node: n, Now: func() time.Time { return *clock }, Log: slog.New(slog.DiscardHandler)})
}

// save advances the clock by an hour and the revision by one, saves a backup, and
// returns its file name.
func save(t *testing.T, k *Keeper, clock *time.Time) string {
	t.Helper()
	*clock = clock.Add(time.Hour)
	k.Node.(*node).revision++
	path, err := k.Save(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	info, err := snapshot.Verify(path)
	if assert.NoError(t, err, path) {
		assert.Equal(t, k.Node.(*node).revision, info.Revision, "revision of %s", path)
	}
	return filepath.Base(path)
}

func lastAfterRestart(k *Keeper) time.Time {
	again := New(k.Options)
	again.findLast()
	return again.Last()
}

func expectFiles(t *testing.T, when, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	slices.Sort(want)
	if err != nil || !slices.Equal(names, want) {
		t.Errorf("%s: there are %q, %v, want %q", when, names, err, want)
	}
}

func TestRetentionKeepsTheNewestBackups(t *testing.T) {
	clock := time.Date(2026, 1, 5, 9, 0, 0, 0, time.UTC)
	dir, elsewhere := t.TempDir(), t.TempDir()
	k := newKeeper(dir, &node{revision: 8}, &clock)
	if err := os.WriteFile(filepath.Join(dir, "cpctl-mine.tgz"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for i := range 3 {
		k.Exec = []string{"cp -t " + elsewhere, `cp "$1" ` + elsewhere}[i%2]
		save(t, k, &clock)
		if !k.Last().Equal(clock) {
			t.Errorf("the last backup is from %s, want %s", k.Last(), clock)
		}
	}

	first := "cpctl-3c1e8f2a-n1-20260105T100000Z-r9.tgz"
	kept := []string{"cpctl-3c1e8f2a-n1-20260105T110000Z-r10.tgz", "cpctl-3c1e8f2a-n1-20260105T120000Z-r11.tgz"}
	expectFiles(t, "kept", dir, append(kept, "cpctl-mine.tgz")...)
	expectFiles(t, "copied", elsewhere, append(kept, first)...)
	if last := lastAfterRestart(k); last.IsZero() {
		t.Error("after a restart, Last is zero")
	}
}

func TestRetentionContinuesAfterAFailedDeletion(t *testing.T) {
	clock := time.Date(2026, 1, 5, 9, 0, 0, 0, time.UTC)
	dir := t.TempDir()
	k := newKeeper(dir, &node{}, &clock)
	stuck := keyFile(save(t, k, &clock))
	save(t, k, &clock)
	if err := os.MkdirAll(filepath.Join(dir, stuck, "not-empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	k.Keep = 1
	expectFiles(t, "kept", dir, stuck, save(t, k, &clock))
}

func TestRetentionReportsAndKeepsAForbiddenBackup(t *testing.T) {
	clock := time.Date(2026, 1, 5, 9, 0, 0, 0, time.UTC)
	dir := tempdir.Short(t)
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	k := newKeeper(dir, &node{}, &clock)
	var log strings.Builder
	k.Log = slog.New(slog.NewTextHandler(&log, nil))

	privilege.Drop(t, func() {
		forbidden := save(t, k, &clock)
		if err := os.Chmod(filepath.Join(dir, forbidden), 0); err != nil {
			t.Error(err)
		}
		save(t, k, &clock)
		expectFiles(t, "kept", dir, forbidden, save(t, k, &clock), save(t, k, &clock))
		if !strings.Contains(log.String(), forbidden+" is kept") {
			t.Errorf("the log does not name %s:\n%s", forbidden, &log)
		}
	})
}

// Nodes and clusters that share a backup directory prune only their own backups.
func TestRetentionKeepsBackupsOfOtherNodes(t *testing.T) {
	clock := time.Date(2026, 1, 5, 9, 0, 0, 0, time.UTC)
	dir := t.TempDir()
	var left []string
	for _, other := range []*node{{name: "n2", cluster: "3c1e8f2a"}, {name: "n1", cluster: "77777777"}, {name: "n1-x", cluster: "3c1e8f2a"}} {
		left = append(left, save(t, newKeeper(dir, other, &clock), &clock))
	}

	// Files named as in earlier versions are pruned only if they belong to this
	// cluster.
	old := func(n *node) string {
		name := fmt.Sprintf("cpctl-%s-r1.tgz", clock.Format("20060102T150405Z"))
		if err := os.Rename(filepath.Join(dir, save(t, newKeeper(dir, n, &clock), &clock)), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		return name
	}
	left = append(left, old(&node{name: "n9", cluster: "77777777"}))
	old(&node{name: "n9", cluster: "3c1e8f2a"})

	k := newKeeper(dir, &node{revision: 50}, &clock)
	left = append(left, save(t, k, &clock), save(t, k, &clock))
	expectFiles(t, "after two of its own", dir, left...)
}

// Retention orders backups by revision, not by time, and never deletes the one just
// saved.
func TestRetentionToleratesAWrongClock(t *testing.T) {
	clock := time.Date(2030, 1, 5, 9, 0, 0, 0, time.UTC)
	dir := t.TempDir()
	k := newKeeper(dir, &node{}, &clock)
	save(t, k, &clock)
	ahead := save(t, k, &clock)
	clock = clock.AddDate(-4, 0, 0)
	expectFiles(t, "right again", dir, save(t, k, &clock), ahead)
	expectFiles(t, "an hour later", dir, "cpctl-3c1e8f2a-n1-20260105T120000Z-r3.tgz", save(t, k, &clock))

	// Back up the same revision again, then an older one, as after a recovery that
	// lost changes.
	k.Keep = 1
	for _, back := range []uint64{1, 3} {
		k.Node.(*node).revision -= back
		expectFiles(t, "of no newer state", dir, save(t, k, &clock))
	}

	future := time.Now().AddDate(4, 0, 0)
	if err := os.Chtimes(k.listBackups()[0].path, future, future); err != nil {
		t.Fatal(err)
	}
	if last := lastAfterRestart(k); last.After(clock) {
		t.Errorf("after a restart the last backup is from %s, and it is %s", last, clock)
	}
}

func TestRetentionUsesFileTimesOnlyAfterARevert(t *testing.T) {
	type backup struct {
		term, revision uint64
		hour           int // of the file's time
		kept           bool
	}
	for name, backups := range map[string][]backup{
		"revert to an earlier term": {
			{term: 5, revision: 10, hour: 1},
			{term: 5, revision: 11, hour: 2},
			{term: 5, revision: 12, hour: 3, kept: true},
			{term: 2, revision: 20, hour: 4},
			{term: 2, revision: 21, hour: 5, kept: true},
			{term: 2, revision: 22, hour: 6, kept: true},
		},
		"revert within a term": {
			{revision: 50, hour: 1},
			{revision: 51, hour: 2},
			{revision: 52, hour: 3, kept: true},
			{revision: 20, hour: 4, kept: true},
			{revision: 21, hour: 5, kept: true},
		},
		"the node overtakes the lost state": {
			{revision: 50, hour: 1},
			{revision: 20, hour: 2},
			{revision: 51, hour: 3, kept: true},
			{revision: 52, hour: 4, kept: true},
			{revision: 53, hour: 5, kept: true},
		},
		"no revert, but the clock goes back": {
			{revision: 10, hour: 9},
			{revision: 11, hour: 7, kept: true},
			{revision: 12, hour: 5, kept: true},
			{revision: 13, hour: 3, kept: true},
		},
		"no revert, but an equal state has a later file time": {
			{revision: 10, hour: 9},
			{revision: 11, hour: 7, kept: true},
			{revision: 12, hour: 8, kept: true},
			{revision: 12, hour: 3, kept: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Now().AddDate(1, 0, 0) // so that a file that was just saved is the oldest
			dir, clock, n := t.TempDir(), start, new(node)
			k := newKeeper(dir, n, &clock)
			k.Keep = 3
			var want []string
			for _, b := range backups {
				n.term, n.revision = b.term, b.revision
				clock = start.Add(time.Duration(b.hour) * time.Hour)
				path, err := k.Save(t.Context())
				require.NoError(t, err)
				require.NoError(t, os.Chtimes(path, clock, clock))
				if b.kept {
					want = append(want, filepath.Base(path))
				}
			}
			expectFiles(t, "kept", dir, want...)
		})
	}
}

// A backup succeeds only once the copy command does. While the command fails, older
// backups are kept, and each new attempt replaces the previous uncopied file.
func TestBackupFailsIfTheCopyCommandFails(t *testing.T) {
	clock := time.Date(2026, 1, 5, 9, 0, 0, 0, time.UTC)
	dir := t.TempDir()
	k := newKeeper(dir, &node{}, &clock)
	kept := []string{save(t, k, &clock), save(t, k, &clock)}
	last := k.Last()

	k.Exec = `ls "$1"; head -c 5000000 /dev/zero; echo the disk is on fire; false`
	for range 3 {
		clock = clock.Add(time.Hour)
		_, err := k.Save(t.Context())
		if assert.Error(t, err, "the command fails") {
			assert.Regexp(t, `the disk is on fire$`, err.Error())
			assert.LessOrEqual(t, len(err.Error()), 2000, "length of the error")
		}
		if !k.Last().Equal(last) {
			t.Errorf("the last backup is from %s, want %s", k.Last(), last)
		}
		expectFiles(t, "not copied", dir, append(kept, "cpctl-3c1e8f2a-n1.not-copied.tgz")...)
	}

	// If the node is killed during the copy command, the backup does not count as
	// successful after a restart.
	if err := os.WriteFile(k.file(unfinished), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if last := lastAfterRestart(k); !last.IsZero() {
		t.Errorf("after a kill the last backup is from %s", last)
	}

	k.Exec = "true"
	expectFiles(t, "copied", dir, kept[1], save(t, k, &clock))
}

// Existing backups are kept if the node is partitioned or the directory cannot be
// written.
func TestFailedBackupKeepsExistingBackups(t *testing.T) {
	clock := time.Now()
	dir := t.TempDir()
	n := new(node)
	k := newKeeper(dir, n, &clock)
	k.Keep = 1
	kept := save(t, k, &clock)
	fails := func(why, want string) {
		t.Helper()
		_, err := k.Save(t.Context())
		assert.ErrorContains(t, err, want, why)
		expectFiles(t, why, dir, kept)
	}

	n.age = 2 * time.Minute
	fails("a node that is cut off", "has had no contact with a leader")
	n.age, n.unreadable = 0, errors.New("not caught up")
	fails("a node that replays old states", "not caught up")
	n.unreadable, n.full = nil, true
	fails("a disk on which only the log has room", "not enough disk space")
	n.full = false
	k.Dir = filepath.Join(dir, "none")
	fails("a directory that does not exist", "does not exist")
}

func TestEachBackupIncludesTheEncryptedClusterKey(t *testing.T) {
	clock := time.Date(2026, 1, 5, 9, 0, 0, 0, time.UTC)
	dir, elsewhere := t.TempDir(), t.TempDir()
	k := newKeeper(dir, &node{}, &clock)
	k.EncryptedKey = func(img *store.Image) ([]byte, error) { return fmt.Append(nil, "key for ", img.Revision()), nil }
	k.Exec = "cp -t " + elsewhere

	var all []string
	for range 3 {
		archive := save(t, k, &clock)
		all = append(all, archive, keyFile(archive))
	}
	kept := all[2:]
	expectFiles(t, "kept", dir, slices.Clone(kept)...)
	expectFiles(t, "copied", elsewhere, slices.Clone(all)...)
	if key, err := os.ReadFile(filepath.Join(dir, "cpctl-3c1e8f2a-n1-20260105T120000Z-r3.key")); err != nil || string(key) != "key for 3" {
		t.Errorf("the newest key file has %q, %v", key, err)
	}

	// A backup counts as failed if its key file could not be copied.
	k.Exec = `case "$1" in *.key) exit 1;; esac`
	clock = clock.Add(time.Hour)
	if _, err := k.Save(t.Context()); err == nil {
		t.Error("the backup succeeded without its key")
	}
	expectFiles(t, "failed", dir, slices.Concat(kept, []string{"cpctl-3c1e8f2a-n1.not-copied.tgz", "cpctl-3c1e8f2a-n1.not-copied.key"})...)

	k.Exec = "true"
	archive := save(t, k, &clock)
	expectFiles(t, "repaired", dir, kept[2], kept[3], archive, keyFile(archive))
}

func TestMissingDirectoryIsCreatedOnlyInTheDataDirectory(t *testing.T) {
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	data, elsewhere := t.TempDir(), t.TempDir()
	for _, dir := range []string{data + "/backup/", data + "/raft", elsewhere + "/backup"} {
		k := newKeeper(dir, new(node), new(time.Time))
		k.DataDir = data
		k.Run(stopped)
	}
	expectFiles(t, "in the data directory", data, "backup")
	expectFiles(t, "elsewhere", elsewhere)
}

func TestFailureInTheSandboxNamesReadWritePaths(t *testing.T) {
	for output, want := range map[string]bool{"cp: /mnt/x: Read-only file system": true, "cp: /home/x: Permission denied": true, "connection refused": false} {
		k := newKeeper(t.TempDir(), new(node), new(time.Time))
		k.Exec = "echo " + output + "; false"
		if _, err := k.Save(t.Context()); err == nil || strings.Contains(err.Error(), "ReadWritePaths") != want {
			t.Errorf("after %q: %v", output, err)
		}
	}
}

// changingNode is a node whose revision may change while a Keeper runs.
type changingNode struct {
	node
	changes atomic.Uint64
}

func (n *changingNode) Image() *store.Image { return (&node{revision: n.changes.Load()}).Image() }

func TestFirstBackupFollowsTheFirstChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(changingNode)
		k := newKeeper(t.TempDir(), &n.node, nil)
		k.Node, k.Now = n, time.Now
		empty, err := New(k.Options).Save(t.Context()) // as earlier versions did
		if err != nil {
			t.Fatal(err)
		}
		go k.Run(t.Context())

		time.Sleep(k.Every + time.Minute)
		expectFiles(t, "while empty", k.Dir, filepath.Base(empty))
		if k.Fault() != "" || time.Since(k.CoveredUntil()) > 0 {
			t.Errorf("an empty cluster is covered until %s, with the error %q", k.CoveredUntil(), k.Fault())
		}

		n.changes.Add(1)
		time.Sleep(time.Minute)
		saved := k.listBackups()
		require.Len(t, saved, 2, "a minute after the first change")
		assert.Equal(t, uint64(1), saved[1].Revision)
		if covered, last := k.CoveredUntil(), k.Last(); !covered.Equal(last) {
			t.Errorf("CoveredUntil() = %s, want %s", covered, last)
		}
	})
}

// lateNode becomes readable at a given time.
type lateNode struct {
	node
	readableAt time.Time
}

func (n *lateNode) Readable() error {
	if time.Now().Before(n.readableAt) {
		return store.Errorf(store.CodeUnavailable, "not readable")
	}
	return nil
}

func TestBackupWaitsForAReplayButReportsADivergence(t *testing.T) {
	for _, diverged := range []*store.Error{nil, store.Errorf(store.CodeIntegrity, "diverged")} {
		synctest.Test(t, func(t *testing.T) {
			n := &lateNode{node{revision: 1, diverged: diverged}, time.Now().Add(2 * time.Minute)}
			k := newKeeper(t.TempDir(), &n.node, nil)
			k.Node, k.Now = n, time.Now
			go k.Run(t.Context())

			time.Sleep(time.Minute)
			expectFiles(t, "while unreadable", k.Dir)
			if failed, want := k.Fault() != "", diverged != nil; failed != want {
				t.Errorf("diverged: %t, but Fault = %q", want, k.Fault())
			}

			time.Sleep(maxRetry)
			if k.Last().IsZero() || k.Fault() != "" {
				t.Errorf("once readable: Last = %s, Fault = %q", k.Last(), k.Fault())
			}
		})
	}
}
