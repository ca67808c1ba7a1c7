package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// All files are compared with the state every minComparePeriod plus comparePeriodPerFile for each
// file. A small mirror therefore heals within seconds, and a large one stays idle.
const (
	minComparePeriod     = 2 * time.Second
	comparePeriodPerFile = 10 * time.Millisecond
)

// files publishes a mirror's state.
type files struct {
	config publish.Config
	lock   *os.File
	fresh  *freshness.Writer

	// foundCluster is the cluster of the files that existed at startup, if any.
	foundCluster string

	// rebooted is set if those files are from an earlier boot.
	rebooted bool

	// bootID is empty if the current boot's ID cannot be read.
	bootID string

	publisher *publish.Publisher // nil until the cluster is known
	started   bool
	withdrawn bool

	// index is the highest index that the files may have. queued is the last image that the publisher
	// was given, and changed holds the paths at which the state differs from it.
	index   uint64
	queued  *store.Image
	changed []string

	// published is the image that the files should have. It is nil unless the last call of publish
	// succeeded.
	published *store.Image

	// damaged is set from the time findDamage reports a problem until publish has repaired it.
	damaged bool

	// forgetPaths is set if data.changes names objects of tenants that the mirror may no longer see.
	// Without that file, readers reload everything once.
	forgetPaths bool

	comparedAt time.Time   // start of the last periodic comparison
	comparing  atomic.Bool // that comparison is still running
}

func publishConfig(cfg Config, dir string) publish.Config {
	return publish.Config{Dir: dir, Group: cfg.FilesGroup, Log: cfg.Log, BootID: cfg.BootID, Disk: cfg.Disk, Owned: true}
}

// openFiles locks the directory for the files. The publisher deletes unknown files in data/, so
// openFiles refuses a data/ with contents but no marker, unless the mirror already owns it.
func openFiles(cfg Config, owned bool) (*files, error) {
	dir := cfg.FilesDir
	foreign := exists(dir, "node.json") || exists(dir, recordName)
	if foreign && !sameDir(dir, cfg.DataDir) {
		return nil, store.Errorf(store.CodeRefused, "--files-dir %s is the data directory of a node or of another mirror", dir).
			WithHint("give the mirror its own --files-dir; nothing was changed")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "--files-dir: %v", err)
	}
	lock, err := lockFilesDir(dir)
	if err != nil {
		return nil, err
	}

	applied, err := publish.ReadApplied(filepath.Join(dir, "data"))
	if err != nil && !owned {
		for _, name := range []string{"data", "restore.tmp"} {
			path := filepath.Join(dir, name)
			if entries, _ := os.ReadDir(path); len(entries) > 0 {
				lock.Close()
				return nil, store.Errorf(store.CodeRefused, "%s contains %s, which this mirror did not create and would delete", path, entries[0].Name()).
					WithHint("choose another directory, or move this one: mv %s %s", store.ShellWord(path), store.ShellWord(path+".old"))
			}
		}
	}

	config := publishConfig(cfg, dir)
	fresh := freshness.NewWriter(freshness.Config{Dir: dir, Group: config.Group, BootID: cfg.BootID, Log: cfg.Log})
	boot, _ := freshness.CurrentBoot() // the publisher logs the error
	bootID := cmp.Or(cfg.BootID, boot.ID)
	return &files{
		config: config, lock: lock, fresh: fresh, bootID: bootID, comparedAt: time.Now(),
		foundCluster: applied.ClusterID, rebooted: applied.BootID != bootID, index: applied.Index,
	}, nil
}

// lockFilesDir takes the same lock as a node does on its --files-dir.
func lockFilesDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, store.Errorf(store.CodeInvalid, "--files-dir: %v", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if err != unix.EWOULDBLOCK {
			return nil, fmt.Errorf("lock %s: %w", dir, datadir.ExplainLock(err))
		}
		return nil, store.Errorf(store.CodeConflict, "a node or another mirror publishes its files in %s", dir).
			WithHint("give the mirror its own --files-dir")
	}
	return f, nil
}

// sameDir reports whether two paths lead to the same directory.
func sameDir(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return a == b || (errA == nil && errB == nil && os.SameFile(first, second))
}

// withdrawAbandoned withdraws the files in a directory that the mirror no longer publishes in, unless
// another process has taken it over.
func withdrawAbandoned(cfg Config, dir, clusterID string) {
	applied, err := publish.ReadApplied(filepath.Join(dir, "data"))
	if err != nil || applied.ClusterID != clusterID || exists(dir, "node.json") {
		return
	}
	lock, err := lockFilesDir(dir)
	if err != nil {
		return
	}

	old := &files{config: publishConfig(cfg, dir), lock: lock}
	defer old.close()
	if err := old.bind(clusterID); err != nil {
		cfg.Log.Error("cannot withdraw the files in the previous directory; remove them", "directory", dir, "error", err)
		return
	}
	old.publisher.Withdraw("--files-dir has changed")
	cfg.Log.Info("withdrew the files in the previous directory", "directory", dir)
}

// bind opens the publisher for a cluster, unless it is already open.
func (f *files) bind(clusterID string) (err error) {
	if f.publisher == nil {
		f.config.ClusterID = clusterID
		f.publisher, err = publish.Open(f.config)
	}
	return err
}

// publish waits until the files match image. After an error the publisher keeps trying.
func (f *files) publish(ctx context.Context, image *store.Image) error {
	f.published = nil
	if image != f.queued {
		f.enqueue(image)
	}
	err := f.publisher.Wait(ctx, image.Index)
	if err == nil && f.damaged {
		_, err = f.publisher.Check(nil, true)
		err = cmp.Or(err, f.checkMarker(image))
	}
	if err == nil && f.forgetPaths {
		err = disk.Remove(disk.Or(f.config.Disk), filepath.Join(f.config.Dir, "data.changes"))
		f.forgetPaths = err != nil
	}

	if err == nil {
		f.published, f.damaged = image, false
	} else if f.damaged {
		f.fresh.Clear() // the files may be of any age
	}
	return err
}

// findDamage reports whether data/ or .applied no longer match the published image, or whether a
// repair has failed. Otherwise it starts the periodic comparison of all files if that is due.
func (f *files) findDamage() bool {
	if f.published == nil {
		return false
	}
	if f.damaged = f.checkMarker(f.published) != nil; f.damaged {
		return true
	}

	if time.Since(f.comparedAt) >= comparePeriod(f.published) && f.comparing.CompareAndSwap(false, true) {
		f.comparedAt = time.Now()
		go func() { // changes are published in the meantime, and closing the publisher ends it
			defer f.comparing.Store(false)
			_, _ = f.publisher.Check(nil, true) // the publisher logs errors, and a failed repair degrades it
		}()
	}
	return false
}

func comparePeriod(image *store.Image) time.Duration {
	c := image.Counts()
	count := 3*c.Tenants + c.Clients + c.Scopes // each tenant also has a keyset and a JWKS
	return minComparePeriod + time.Duration(count)*comparePeriodPerFile
}

// checkMarker returns an error unless the publisher is healthy and data/.applied describes image. It
// opens the marker by its path, as readers do.
func (f *files) checkMarker(image *store.Image) error {
	if status := f.publisher.Status(); status.Degraded {
		return errors.New("files cannot be written: " + status.Err)
	}
	data := filepath.Join(f.config.Dir, "data")
	applied, err := publish.ReadApplied(data)
	if err != nil {
		return err
	}
	thisBoot := f.bootID == "" || applied.BootID == f.bootID
	if !thisBoot || applied.State != publish.StateDone || applied.Digest != image.DataDigest() {
		return fmt.Errorf("another program has changed or replaced %s", data)
	}
	return nil
}

func (f *files) enqueue(image *store.Image) {
	// The publisher orders states by index. That fails after a recovery, and when a new token changes
	// the tenants without a new index. Withdraw followed by Readmit makes it start over.
	sameIndex := f.started && image.Index == f.index && len(f.changed) > 0
	startOver := f.withdrawn || image.Index < f.index || sameIndex

	if !f.started {
		f.publisher.Start(image)
	} else if !startOver {
		f.publisher.Publish(image, f.changed)
	}
	if startOver {
		f.publisher.Withdraw("the files are being replaced")
		f.publisher.Readmit(image)
	}
	f.started, f.withdrawn = true, false
	f.index, f.queued, f.changed = image.Index, image, nil
}

// withdraw makes readers stop using the files until the next call of publish.
func (f *files) withdraw(why string) {
	f.fresh.Clear()
	f.withdrawn, f.queued, f.changed, f.published = true, nil, nil, nil
	if f.publisher == nil {
		return
	}
	f.publisher.Withdraw(why)
	if !f.started { // a running publisher retries if the marker cannot be written
		f.publisher.Start(store.NewImage())
		f.started = true
	}
}

// withdrawForGood ends publishing, and returns nil once readers no longer accept the files.
func (f *files) withdrawForGood(why string) error {
	f.fresh.Clear()
	f.withdrawn = true
	if f.publisher == nil { // no files were found or published
		return nil
	}
	_ = f.publisher.Close() // it does not matter whether the files are up to date
	if f.checkWithdrawn() == nil {
		return nil
	}

	// Unlike a running publisher, a new one writes the marker before Withdraw returns.
	publisher, err := publish.Open(f.config)
	if err != nil {
		return err
	}
	publisher.Withdraw(why)
	_ = publisher.Close() // it reports a withdrawal as an error
	return f.checkWithdrawn()
}

func (f *files) checkWithdrawn() error {
	data := filepath.Join(f.config.Dir, "data")
	applied, err := publish.ReadApplied(data)
	if err == nil && applied.State == publish.StateWithdrawn {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("cannot write the marker in %s", data))
}

func (f *files) close() (err error) {
	if f.publisher != nil {
		err = f.publisher.Close()
	}
	f.lock.Close()
	if f.withdrawn {
		return nil // the publisher reports a withdrawal as an error
	}
	return err
}
