package recovery

import (
	"errors"
	"fmt"
	"os"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// A recovery must change raft/, tls/ and node.json atomically. It first writes the new raft/ under
// the name [UnfinishedRaft], and then saves all other changes as a plan in [File]. Saving the plan
// is the commit point. If the recovery is interrupted before that, nothing has changed, and the
// next start removes UnfinishedRaft. If it is interrupted later, starting the node or rerunning the
// command completes the remaining steps.
//
// raft.RecoverCluster is not used, because it leaves an unusable directory if it is interrupted.
const (
	File           = nodedir.RecoveringFile
	UnfinishedRaft = "raft.new"
)

// plan is the content of File. It describes the directory after the recovery.
type plan struct {
	Self    *nodedir.Identity `json:"self"`
	Key     nodedir.StoredKey `json:"key"`
	CertPEM string            `json:"certificate"`
	CAPEM   string            `json:"ca"`
	Aside   string            `json:"aside"`  // the name under which the old raft/ is kept
	Behind  []string          `json:"behind"` // names of the members that are dropped

	Revision uint64 `json:"revision"` // revision of the recovered state
	Index    uint64 `json:"index"`    // log index of the recovered state
	Unsure   int    `json:"unsure"`   // number of kept changes that may never have been acknowledged
}

// loadPlan returns the plan of an unfinished recovery in d, or nil if there is none.
func loadPlan(d *nodedir.Dir) (*plan, error) {
	p := new(plan)
	found, err := d.LoadRecord(File, p)
	if !found {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if p.Self == nil || p.Aside == "" {
		return nil, store.Errorf(store.CodeIntegrity, "%s is incomplete", d.File(File))
	}
	return p, nil
}

// Finish completes an interrupted recovery in d. It returns nil if there is none.
func Finish(d *nodedir.Dir) (*Recovered, error) {
	p, err := loadPlan(d)
	if p == nil || err != nil {
		return nil, err
	}
	if err := p.finish(d); err != nil {
		return nil, fmt.Errorf("finish the interrupted recovery in %s: %w", d.Path, err)
	}
	return p.outcome(d, true), nil
}

// finish performs the remaining steps. Each is idempotent, so a crash at any point is safe.
func (p *plan) finish(d *nodedir.Dir) error {
	keyPEM, err := d.LoadKey(File, p.Key)
	if err != nil {
		return err
	}

	// 1. Replace raft/.
	_, err = os.Lstat(d.File(UnfinishedRaft))
	if err == nil {
		if err := keepRaft(d, p.Aside); err != nil {
			return err
		}
		if err := disk.Move(d.Disk, d.File(UnfinishedRaft), d.File("raft")); err != nil {
			return err
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}

	// 2. Replace the credentials and node.json. The new generation has neither a leader that the node
	// could be ahead of, nor an original.
	for _, marker := range []string{nodedir.AheadFile, nodedir.CopyFile} {
		if err := disk.Remove(d.Disk, d.File(marker)); err != nil {
			return err
		}
	}
	credentials := pki.Credentials{CertPEM: []byte(p.CertPEM), KeyPEM: keyPEM, CAPEM: []byte(p.CAPEM)}
	if err := d.ReplaceTLS(credentials); err != nil {
		return err
	}
	if err := d.Save(p.Self); err != nil {
		return err
	}

	// 3. Remove the plan durably. If it reappeared after a power failure, it would overwrite a
	// newer certificate.
	if err := disk.Remove(d.Disk, d.File(File)); err != nil {
		return err
	}
	return disk.SyncDir(d.Disk, d.Path)
}

// keepRaft renames the old raft/ to the given name. If the file system cannot rename it, disk.Move
// copies it, and the copy gets that name only when it is complete. Therefore, if a directory with
// that name exists, any remains of raft/ can be deleted.
func keepRaft(d *nodedir.Dir, name string) error {
	if _, err := os.Lstat(d.File("raft")); err != nil {
		return nil // already moved
	}
	if _, err := os.Lstat(d.File(name)); err == nil {
		return disk.Remove(d.Disk, d.File("raft"))
	}
	if err := checkRaftMovable(d.Path); err != nil { // an earlier version may have begun this recovery
		return err
	}
	return disk.Move(d.Disk, d.File("raft"), d.File(name))
}

// checkRaftMovable returns an error if raft/ in the data directory dir is a mount point.
func checkRaftMovable(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if mounted, err := datadir.IsMountPoint(int(f.Fd()), "raft"); err != nil || !mounted {
		return err
	}
	return store.Errorf(store.CodeRefused, "cannot recover the cluster in %s: raft/ is a mount point, and a recovery must rename it", dir).
		WithHint("nothing was changed; copy the data directory to a single disk, then recover the copy and run the node from it:\ncp -a %s/. NEW_DIR", store.ShellWord(dir))
}

// outcome returns the result of carrying out the plan in d.
func (p *plan) outcome(d *nodedir.Dir, resumed bool) *Recovered {
	return &Recovered{
		Name:       p.Self.Name,
		NodeID:     p.Self.NodeID,
		ClusterID:  p.Self.ClusterID,
		Generation: p.Self.Generation,
		Recovery:   p.Self.Recovery,
		Aside:      d.File(p.Aside),
		Behind:     p.Behind,
		Revision:   p.Revision,
		Index:      p.Index,
		Unsure:     p.Unsure,
		Resumed:    resumed,
	}
}
