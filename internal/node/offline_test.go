package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// archived returns an archive of a cluster with signing keys, and its cluster key.
func archived(t *testing.T) (*snapshot.Contents, pki.Keyring) {
	archive, n := archivedNode(t)
	return archive, n.Keys.Ring()
}

// archivedNode is like archived, but returns the cluster's node instead of its key.
func archivedNode(t *testing.T) (*snapshot.Contents, *Node) {
	t.Helper()
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	c.must(clientNamed("acme", "web"))
	c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	archive, err := snapshot.Read(strings.NewReader(archiveOf(t, c.leader())), snapshot.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	return archive, c.leader()
}

func TestOfflineRestoreCreatesANewCluster(t *testing.T) {
	t.Parallel()
	archive, before := archivedNode(t)
	ring := before.Keys.Ring()
	c := trioIn(t, "")
	base := t.TempDir()
	t.Cleanup(func() {
		for name := range c.dirs {
			c.close(name)
		}
	})
	c.dirs["m1"] = filepath.Join(base, "m1")
	o := &recovery.Offline{Dir: c.dirs["m1"], Name: "m1", Keys: &ring, Archive: archive, Now: time.Now()}
	if _, err := o.Check(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(o.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Check created the directory: %v", err)
	}
	f, err := o.Found()
	if err != nil {
		t.Fatal(err)
	}
	n := c.open("m1", false)
	c.leader()
	img := n.Image()
	assert.Equal(t, archive.Manifest.Digest, img.DataDigest())
	assert.Equal(t, archive.Manifest.Revision, img.Revision(), "the node's revision")
	assert.Equal(t, img.Revision(), f.Revision, "the reported revision")
	assert.Equal(t, f.ClusterID, n.ClusterID())
	assert.NotEqual(t, archive.Manifest.ClusterID, f.ClusterID, "the restored cluster must have a new ID")
	for d := range img.Scan("system/certs/") {
		if archive.Image.Get(d.Path) != nil {
			t.Errorf("%s came with the archive", d.Path)
		}
	}
	// The request key must be preserved. It is used to fingerprint client secrets,
	// which would otherwise all appear to have changed.
	was, err := before.Keys.RequestKey(before.Image())
	if err != nil {
		t.Fatal(err)
	}
	is, err := n.Keys.RequestKey(img)
	if err != nil || is != was {
		t.Errorf("the request key is another one than in the archive: %v", err)
	}
	// The new cluster works: sealed values decrypt, revisions increase, and members
	// join.
	if a := c.must(clientNamed("acme", "after")); a.Revision != img.Revision()+1 {
		t.Errorf("the first change has revision %d, the archive %d", a.Revision, img.Revision())
	}
	c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	c.dirs["m2"] = filepath.Join(base, "m2")
	c.open("m2", true)
	c.until("a second voter", func() error {
		if n := members.CountVoters(c.leader().Members()); n != 2 {
			return fmt.Errorf("%d voters", n)
		}
		return nil
	})
	c.agree()
	// A request older than the archive may already have been executed in the old
	// cluster.
	old := clientNamed("acme", "late")
	old.ID = "019aa000-0000-7000-8000-000000000001"
	old.AgeUS = time.Since(archive.Image.Counters().Time.Std()).Microseconds() + 1_000_000
	if _, err := c.write(old); !errors.Is(err, store.ErrRequestReused) {
		t.Errorf("a request that is older than the archive: %v", err)
	}
}

func TestOfflineRestoreChecksKeyAndDirectory(t *testing.T) {
	t.Parallel()
	archive, ring := archived(t)
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}
	other := pki.NewKeyring(key)
	sealed := ring.First().ID()
	for _, tt := range []struct {
		fact  string
		keys  *pki.Keyring
		files []string
		code  store.Code
		says  []string
	}{
		{
			fact: "without a cluster key",
			code: store.CodeInvalid,
			says: []string{sealed, "--cluster-key-file"},
		},
		{
			fact: "with another cluster key",
			keys: &other,
			code: store.CodeIntegrity,
			says: []string{sealed, other.IDs()},
		},
		{
			fact:  "in a directory that is not empty",
			keys:  &ring,
			files: []string{"notes.txt"},
			code:  store.CodeRefused,
			says:  []string{"notes.txt"},
		},
		{
			fact:  "in a node's directory",
			keys:  &ring,
			files: []string{"node.json", "raft"},
			code:  store.CodeRefused,
			says:  []string{"node.json, raft", "without --offline"},
		},
		{
			fact:  "beside a cluster key",
			keys:  &ring,
			files: []string{"cluster.key"},
			code:  store.CodeRefused,
			says:  []string{"cluster.key", "--cluster-key-file"},
		},
		{
			fact:  "over files beside those of an interrupted restore",
			keys:  &ring,
			files: []string{nodedir.OfflineFile, "cluster.key", "notes.txt"},
			code:  store.CodeRefused,
			says:  []string{"it contains cluster.key, notes.txt"},
		},
		{
			fact:  "in a freshly formatted file system",
			keys:  &ring,
			files: []string{"lost+found", "lock"},
		},
	} {
		dir := t.TempDir()
		for _, f := range tt.files {
			if err := os.WriteFile(filepath.Join(dir, f), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		before := dirContents(t, dir)
		o := &recovery.Offline{Dir: dir, Name: "m1", Keys: tt.keys, Archive: archive, Now: time.Now()}
		_, looked := o.Check()
		if dirContents(t, dir) != before {
			t.Errorf("%s: Check changed the directory", tt.fact)
		}
		if err := os.Chmod(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		before = dirContents(t, dir)
		_, done := o.Found()
		for _, err := range []error{looked, done} {
			var e *store.Error
			if tt.code == "" && err == nil {
				continue
			}
			if !errors.As(err, &e) || e.Code != tt.code {
				t.Errorf("%s: %v, want %q", tt.fact, err, tt.code)
				continue
			}
			for _, says := range tt.says {
				if !strings.Contains(e.Message+"\n"+e.Hint, says) {
					t.Errorf("%s: %q, hint %q, want %q", tt.fact, e.Message, e.Hint, says)
				}
			}
		}
		if tt.code != "" && dirContents(t, dir) != before {
			t.Errorf("%s: the directory was changed", tt.fact)
		}
	}
}

// packagedDataDir creates a data directory as the systemd unit does, and returns the path of a backup in it.
func packagedDataDir(t *testing.T, dir string) (backup string) {
	t.Helper()
	backup = filepath.Join(dir, "backup", "hourly.tgz")
	err := errors.Join(os.MkdirAll(filepath.Dir(backup), 0o700), os.WriteFile(backup, nil, 0o600),
		os.Chmod(dir, 0o710), os.Chmod(filepath.Dir(backup), 0o710))
	if err != nil {
		t.Fatal(err)
	}
	return backup
}

// checkForeignFilesAreRefused adds files under the unused names of a node's files, one at a time.
func checkForeignFilesAreRefused(t *testing.T, o *recovery.Offline) {
	t.Helper()
	for _, name := range []string{"cluster.key", "tls", "raft", "node.json"} {
		path := filepath.Join(o.Dir, name)
		if _, err := os.Lstat(path); err == nil {
			continue
		}
		if err := os.WriteFile(path, []byte("the only copy"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := o.Found()
		if kept, _ := os.ReadFile(path); !errors.Is(err, store.ErrRefused) || string(kept) != "the only copy" {
			t.Fatalf("with a foreign %s, Found returns %v and leaves %q", name, err, kept)
		}
		os.Remove(path)
	}
}

// Version 0.7.0 wrote the files in place. Its interrupted restore can be repeated too.
func TestOfflineRestoreKeepsBackupsWhenItReplacesAnEarlierAttempt(t *testing.T) {
	t.Parallel()
	archive, ring := archived(t)
	d := &nodedir.Dir{Path: t.TempDir(), Disk: disk.Real{}}
	backup := packagedDataDir(t, d.Path)
	err := errors.Join(d.SaveRecord(nodedir.OfflineFile, map[string]string{"archive_sha256": archive.SHA256}),
		os.Mkdir(d.File("tls"), 0o700), os.WriteFile(d.File("cluster.key"), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}

	o := recovery.Offline{Dir: d.Path, Name: "m1", Keys: &ring, Archive: archive, Now: time.Now()}
	if _, err := o.Found(); err != nil {
		t.Fatal(err)
	}
	if _, err := startsFounded(d.Path, archive.Image); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(backup); err != nil {
		t.Error(err)
	}
}

// After a kill at any disk write, the restore can be repeated, and no node starts on a
// partial result. No attempt deletes a file that it did not create.
func TestOfflineRestoreSurvivesAKillAtEveryStep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	archive, ring := archived(t)
	base := memoryDir(t)
	refused := 0
	for n, killed := 0, true; killed; n++ {
		dir := filepath.Join(base, fmt.Sprint(n))
		backup := packagedDataDir(t, dir)
		var f faultdisk.Disk
		was := f.KillAfter(n)
		keys := ring
		o := recovery.Offline{Dir: dir, Name: "m1", Keys: &keys, Archive: archive, Now: time.Now()}
		_, err := recovery.FoundOn(&f, &o)
		if killed = was(); killed != (err != nil) {
			t.Fatalf("killed after %d steps: %v, %v", n, killed, err)
		}
		if _, err := os.Lstat(filepath.Join(dir, "node.json")); err == nil && killed {
			start := dir + "-started"
			copyTo(t, start, dir)
			if _, err := startsFounded(start, archive.Image); err == nil {
				if _, left := os.Lstat(filepath.Join(start, nodedir.OfflineFile)); left == nil {
					t.Errorf("killed after %d steps, a node starts on what is half done", n)
				}
			} else if !strings.Contains(err.Error(), "was interrupted") {
				t.Errorf("killed after %d steps: %v", n, err)
			}
			refused++
			os.RemoveAll(start)
		}
		again := recovery.Offline{Dir: dir, Name: "m1", Keys: &keys, Archive: archive, Now: time.Now()}
		if killed {
			checkForeignFilesAreRefused(t, &again)
			var second faultdisk.Disk
			second.KillAfter(n % 16) // while it removes the files of the first attempt
			if _, err := recovery.FoundOn(&second, &again); err == nil {
				t.Fatalf("the second attempt needs fewer than %d steps", n%16)
			}
			checkForeignFilesAreRefused(t, &again)
		}
		switch _, err := again.Found(); {
		case !killed || errors.Is(err, store.ErrRefused): // the first attempt had finished
		case err != nil:
			t.Fatalf("killed after %d steps, and done again: %v", n, err)
		}
		if generation, err := startsFounded(dir, archive.Image); err != nil || generation != 1 {
			t.Fatalf("killed after %d steps, and done again: of generation %d, %v", n, generation, err)
		}
		names, _ := filepath.Glob(filepath.Join(dir, "*.*"))
		if slices.Contains(names, filepath.Join(dir, nodedir.OfflineFile)) {
			t.Errorf("after %d steps there is %v", n, names)
		}
		if _, err := os.Stat(backup); err != nil {
			t.Fatalf("killed after %d steps: %v", n, err)
		}
		os.RemoveAll(dir)
	}
	if refused == 0 {
		t.Error("it was never killed close to its end")
	}
}

// startsFounded is like startsAs, for a cluster with a new log.
func startsFounded(dir string, archive *store.Image) (uint64, error) {
	tx := archive.Begin()
	img, _ := tx.Freeze(0, 0)
	return startsAs(dir, img)
}
