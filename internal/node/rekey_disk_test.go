package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// keyDisk records saves of cluster.key that happen before raft/committed is synced,
// and can inject errors. Marker writes after that sync concern later entries, and are
// ignored.
type keyDisk struct {
	disk.Real
	mu     sync.Mutex
	fail   error        // error for writes of cluster.key
	files  error        // error for writes in data/
	marker map[int]bool // file descriptors of raft/committed
	synced bool         // the marker was explicitly synced
	early  []string
	saves  int
}

func (d *keyDisk) Pwrite(fd int, b []byte, offset int64) error {
	d.mu.Lock()
	if path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd)); strings.HasSuffix(path, "/raft/committed") {
		d.marker[fd] = true
	}
	d.mu.Unlock()
	return d.Real.Pwrite(fd, b, offset)
}

func (d *keyDisk) Datasync(fd int) error {
	err := d.Real.Datasync(fd)
	d.mu.Lock()
	defer d.mu.Unlock()
	// Ignore background syncs, whose timing is not guaranteed.
	if d.marker[fd] && !strings.Contains(string(debug.Stack()), "syncWrites") {
		d.synced = true
	}
	return err
}

func (d *keyDisk) Create(dir int, name string, mode uint32) (int, error) {
	if strings.Contains(name, "cluster.key") {
		d.mu.Lock()
		fail := d.fail
		d.saves++
		if !d.synced {
			d.early = append(d.early, name)
		}
		d.mu.Unlock()
		if fail != nil {
			return -1, fail
		}
	}
	return d.Real.Create(dir, name, mode)
}

func (d *keyDisk) Exchange(a int, name string, b int, other string) error {
	d.mu.Lock()
	err := d.files
	d.mu.Unlock()
	if err != nil {
		return err
	}
	return d.Real.Exchange(a, name, b, other)
}

// While data/ cannot be written, its files stay sealed under the old key, which a
// local reader may need to decrypt them.
func TestRekeyKeepsTheOldKeyWhileFilesNeedIt(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		d := &keyDisk{marker: map[int]bool{}}
		c := aloneCluster(t, func(*founding.Record) {})
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		c.close("n1")
		c.disk = d
		n := c.open("n1", false)
		c.agree()
		old := n.Keys.Ring().First()
		d.mu.Lock()
		d.files = unix.EIO
		d.mu.Unlock()
		r := c.rekey()
		if len(r.Waiting) != 1 || !strings.Contains(r.Waiting[0], "n1 still has the old key") {
			t.Errorf("the rollover ends with %+v", r)
		}
		_, kept := n.Keys.Ring().Key(old.ID(), old.Check())
		assert.True(t, kept, "the old key must be kept")
		keyset := files.Read(t, filepath.Join(c.dirs["n1"], "data/keys/acme/keyset.json"))
		assert.Contains(t, string(keyset), old.ID(), "the files must not have been written")
		d.mu.Lock()
		d.files = nil
		d.mu.Unlock()
		c.wantOneKey(r.KeyID)
		c.agree()
	})
}

// After a power loss, the node falls back to its last synced state, which must not
// refer to a deleted key.
func TestRekeyDeletesTheOldKeyOnlyAfterASync(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		d := &keyDisk{marker: map[int]bool{}}
		c := aloneCluster(t, func(*founding.Record) {})
		c.close("n1")
		c.disk = d
		n := c.open("n1", false)
		c.leader()
		r := &clusterkeys.Call{Keys: n.Keys, Actor: "test", Began: time.Now()}
		c.begun(r)
		c.switchNow(r)
		c.all(r)
		if _, err := n.Keys.Update(n.Image()); err != nil { // update now instead of in the background
			t.Fatal(err)
		}
		d.mu.Lock()
		d.early, d.synced = nil, false // adding a key needs no sync
		d.mu.Unlock()
		c.retireNow(r)
		c.until("the old key to go", func() error {
			if _, err := n.Keys.Update(n.Image()); err != nil {
				return err
			}
			if len(n.Keys.Ring().Keys()) > 1 {
				return errors.New(n.Keys.Ring().IDs())
			}
			return nil
		})
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(d.early) > 0 {
			t.Errorf("%d saves of cluster.key came before the sync of raft/committed", len(d.early))
		}
	})
}

// A node with a full disk does not claim to have the new key, and the rollover waits
// for it.
func TestRekeyWaitsForAVoterThatCannotSaveTheKey(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		var full *Node
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads {
				full = n
			}
		}
		name := full.Name()
		c.close(name)
		d := &keyDisk{marker: map[int]bool{}, fail: unix.ENOSPC}
		c.disk = d
		full = c.open(name, false)
		c.disk = nil
		// Even after an hour, the rollover waits for a voter.
		r := &clusterkeys.Call{Keys: c.leader().Keys, Actor: "test", Began: time.Now().Add(-time.Hour)}
		c.begun(r)
		next := clusterinfo.Rollover(c.leader().Image()).Next
		c.until("the others to have it, and this one to try", func() error {
			d.mu.Lock()
			saves := d.saves
			d.mu.Unlock()
			waiting := r.WaitingFor(next)
			if saves < 3 || len(waiting) != 1 || !strings.HasPrefix(waiting[0], name) {
				return fmt.Errorf("%d saves, waiting for %v", saves, waiting)
			}
			return nil
		})
		if _, ok := full.Keys.Ring().Key(next.ID, next.Check); ok {
			t.Error("it says that it has the key")
		}
		d.mu.Lock()
		d.fail = nil
		d.mu.Unlock()
		done := c.rekey()
		if done.KeyID != next.ID {
			t.Errorf("it came to %s, %s had begun", done.KeyID, next.ID)
		}
		c.wantOneKey(done.KeyID)
	})
}

// After each step, the node starts with every version of cluster.key that a crash
// could leave, and must finish the rollover.
func TestRekeyFinishesWithAnyKeyFileACrashLeaves(t *testing.T) {
	for _, tt := range []struct {
		phase string
		take  func(c *trio, r *clusterkeys.Call)
		files []string // o: the old key, n: the new one
	}{
		{
			phase: "before",
			take:  func(*trio, *clusterkeys.Call) {},
			files: []string{"o", "on", "no"},
		},
		{
			phase: "begun",
			take:  func(c *trio, r *clusterkeys.Call) { c.begun(r) },
			files: []string{"o", "on", "no"},
		},
		{
			phase: "switched",
			take: func(c *trio, r *clusterkeys.Call) {
				c.begun(r)
				c.switchNow(r)
			},
			files: []string{"on", "no"},
		},
		{
			phase: "half",
			take: func(c *trio, r *clusterkeys.Call) {
				c.begun(r)
				c.switchNow(r)
				c.some(r)
			},
			files: []string{"on", "no"},
		},
		{
			phase: "retired",
			take: func(c *trio, r *clusterkeys.Call) {
				c.begun(r)
				c.switchNow(r)
				c.all(r)
				c.retireNow(r)
			},
			files: []string{"on", "no", "n"},
		},
	} {
		t.Run(tt.phase, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c := aloneCluster(t, func(*founding.Record) {})
				c.must(tenantNamed("acme"))
				c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
				before := c.exported("acme")
				old := c.leader().Keys.Ring().First()
				r := &clusterkeys.Call{Keys: c.leader().Keys, Actor: "test", Began: time.Now()}
				tt.take(c, r)
				other := old
				for _, k := range c.leader().Keys.Ring().Keys() {
					if k != old {
						other = k
					}
				}
				if other == old {
					var err error
					// This key was generated, but is not yet in the log.
					if other, err = pki.NewClusterKey(); err != nil {
						t.Fatal(err)
					}
				}
				c.close("n1")
				whole := c.dirs["n1"]
				for _, file := range tt.files {
					var b []byte
					for _, k := range file {
						if k == 'o' {
							b = append(b, old.Encode()...)
						} else {
							b = append(b, other.Encode()...)
						}
					}
					dir := filepath.Join(filepath.Dir(whole), "crash-"+file)
					copyTo(t, dir, whole)
					c.dirs["n1"] = dir
					c.putKeyFile("n1", b)
					c.open("n1", false)
					if got := c.exported("acme"); got != before {
						t.Errorf("with %s, the private key changed", file)
					}
					done := c.rekey()
					c.wantOneKey(done.KeyID)
					if got := c.exported("acme"); got != before {
						t.Errorf("with %s, the private key changed after the rollover", file)
					}
					c.close("n1")
				}
			})
		})
	}
}
