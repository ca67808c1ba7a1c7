package publish

import (
	"crypto/rand"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/store"
)

const dataName = "data"

// bootID returns the ID of the current boot. If the ID cannot be read, as in a systemd service with
// ProcSubset=pid, it returns a random ID along with the error. Readers, and the node at its next
// start, then treat the files as left over from an earlier boot.
//
// On a system without boot IDs, file is empty. The ID is random there too, because any start may
// follow a power loss, so the files must be verified.
func bootID(file string) (id string, err error) {
	if file == "" {
		return "none-" + rand.Text(), nil
	}
	id, err = freshness.ReadBootID(file)
	if err != nil {
		return "unknown-" + rand.Text(), err
	}
	return id, nil
}

// readersAcceptFoundBoot reports whether readers accept the boot ID of the files that were found at startup.
func (p *Publisher) readersAcceptFoundBoot() bool {
	acceptAny := freshness.BootIDFile() == "" && p.foundApplied.State != StateWithdrawn
	return p.appliedKnown && (acceptAny || p.foundApplied.BootID == p.cfg.BootID)
}

// openData prepares the data directory. It removes leftovers from a crash, makes sure that data/
// exists, tests whether data/ can be swapped atomically with another directory, and reads
// data/.applied. It ignores some errors caused by a full or read-only disk, because the existing
// files may still be usable. Later writes will report those errors.
func (p *Publisher) openData() error {
	if p.perm.gid >= 0 && !p.perm.isShared(p.dir) { // let the group reach data/ without listing its parent
		err := (permissions{gid: p.perm.gid}).apply(p.sys, p.dir, 0o710)
		if err != nil && !p.perm.groupCanEnter(p.dir) { // on a root-owned volume, the group may already have access
			return fmt.Errorf("change group of %s to %d: %w", p.cfg.Dir, p.perm.gid, err)
		}
	}
	unlimited := math.MaxInt
	if _, err := disk.RemoveAll(p.sys, p.dir, workDirName, &unlimited); isDiskError(err) {
		p.log.Warn("cannot remove leftover temporary files", "path", p.cfg.Dir+"/"+workDirName, "err", err)
	} else if err != nil {
		return fmt.Errorf("remove leftover %s/%s: %w", p.cfg.Dir, workDirName, err)
	}
	if err := p.sys.Mkdir(p.dir, dataName, 0o700); err != nil && err != unix.EEXIST {
		return fmt.Errorf("create %s/%s: %w", p.cfg.Dir, dataName, err)
	}

	fd, err := disk.OpenDir(p.dir, dataName)
	if err == unix.ENOTDIR || err == unix.ELOOP {
		return fmt.Errorf("%s/%s is not a directory; it cannot be a symbolic link, because the node replaces the whole directory", p.cfg.Dir, dataName)
	}
	if err != nil {
		return fmt.Errorf("open %s/%s: %w", p.cfg.Dir, dataName, err)
	}

	p.root = newTree(p.sys, p.perm, fd, p.work)
	if err := p.perm.apply(p.sys, fd, p.perm.dir); err != nil {
		return fmt.Errorf("set the group and mode of %s/%s: %w", p.cfg.Dir, dataName, err)
	}
	if mounted, err := datadir.IsMountPoint(p.dir, dataName); err != nil {
		return fmt.Errorf("%s: %w", p.cfg.Dir, err)
	} else if mounted {
		return fmt.Errorf("%s/%s is a mount point, but the node must be able to replace the whole directory; mount %s instead", p.cfg.Dir, dataName, p.cfg.Dir)
	}
	if err := p.probeExchange(); err != nil && !isDiskError(err) {
		return err
	}
	return p.readMarker()
}

// readMarker opens data/.applied and checks that it belongs to this cluster.
func (p *Publisher) readMarker() (err error) {
	var found record
	p.marker, found, p.appliedKnown, err = openApplied(p.root)
	if err != nil {
		return fmt.Errorf("read %s/%s/%s: %w", p.cfg.Dir, dataName, appliedName, err)
	}
	p.foundApplied, p.changes = found.MarkerRecord, found.Changes
	if p.changes == 0 || found.State != StateDone {
		// The changed files are unknown, so make readers reload everything. Using the time ensures
		// that no earlier marker had this value.
		p.changes = max(p.changes+changesSize, uint64(time.Now().UnixMicro()))
	}
	if p.appliedKnown && p.foundApplied.ClusterID != p.cfg.ClusterID {
		return store.Errorf(store.CodeIntegrity, "%s/%s contains files of cluster %s, but this node belongs to cluster %s",
			p.cfg.Dir, dataName, p.foundApplied.ClusterID, p.cfg.ClusterID).
			WithHint("if no program reads these files anymore, remove %s/%s", p.cfg.Dir, dataName)
	}
	return nil
}
