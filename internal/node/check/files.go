package check

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkIdentity validates node.json and compares the key and certificate files with memory.
func (c *check) checkIdentity() {
	_, err := c.Dir.LoadRecord("node.json", new(nodedir.Identity))
	if err != nil {
		c.result.Add("node.json", false, "%v", err)
	}

	c.checkKey(nodedir.ClusterKeyFile, c.ClusterKey())
	c.Credentials(func(credentials pki.Credentials) {
		c.checkKey(nodedir.TLSKeyFile, credentials.KeyPEM)
		c.checkContent("tls/node.crt", credentials.CertPEM)
		c.checkContent("tls/ca.crt", credentials.CAPEM)
	})
}

// checkContent reports the named file if its contents differ from want.
func (c *check) checkContent(name string, want []byte) {
	b, err := os.ReadFile(c.Dir.File(name))
	c.compareContent(name, b, err, want)
}

// checkKey is like checkContent for a private key, which may be encrypted.
func (c *check) checkKey(name string, want []byte) {
	plain, current, err := c.Dir.ReadKey(name)
	c.compareContent(name, plain, err, want)
	if err == nil && !current {
		c.result.Add(name, false, "not encrypted as --unlock-file requires; restart the node to convert it")
	}
}

// compareContent reports the named file if reading it failed with err, or if b differs from want.
func (c *check) compareContent(name string, b []byte, err error, want []byte) {
	switch {
	case errors.Is(err, os.ErrNotExist):
		c.result.Add(name, false, "missing")
	case err != nil:
		c.result.Add(name, false, "%v", err)
	case string(b) != string(want):
		c.result.Add(name, false, "changed")
	}
}

// checkCommitted checks raft/committed, which stores the last log index exposed to readers. The
// file holds two records, and a damaged record may have been the newer one. A repair therefore
// rewrites the file only after the node has caught up again (see Checker.Settled).
func (c *check) checkCommitted() {
	fault, repaired := c.Stores.Shown.Check(c.repair && c.Settled())
	if fault != "" {
		c.result.Add(committedPath, repaired, "%s", fault)
	}
}

// checkLog reads the whole log.
func (c *check) checkLog() {
	faults, err := c.Stores.Log.Check()
	if errors.Is(err, raftlog.ErrClosed) {
		c.result.Unchecked = "the node is stopping"
	} else if err != nil {
		c.result.Add(logPath, false, "%v", err)
	}
	for _, fault := range faults {
		c.result.Add(logPath, false, "%v", fault)
	}

	fault, repaired := c.Stores.Log.CheckTail(c.repair)
	if fault != "" {
		c.result.Add(tailPath, repaired, "%s", fault)
	}
}

// checkSnapshots reads every snapshot in full. A repair moves a damaged snapshot aside only after
// taking a new one, because the log may have been compacted.
func (c *check) checkSnapshots() {
	snapshots, err := c.Stores.Snapshots()
	if err != nil {
		c.result.Add(snapshotsPath, false, "%v", err)
		return
	}

	damaged, err := snapshots.Verify(c.ClusterID)
	if len(damaged) == 0 && err == nil {
		c.checkSnapshotGap()
		return
	}
	if len(damaged) > 0 && c.repair {
		err = c.TakeSnapshot()
	}

	for _, d := range damaged {
		repaired := false
		if c.repair && err == nil {
			aside := snapshots.PutAside(d.ID, d.Err)
			// Taking the new snapshot may already have deleted the damaged one.
			repaired = aside == nil || errors.Is(aside, os.ErrNotExist)
		}
		c.result.Add(path.Join(snapshotsPath, d.ID), repaired, "%v", d.Err)
	}
	if err != nil {
		c.result.Add(snapshotsPath, false, "%v", err)
	}
}

// checkSnapshotGap reports deleted snapshots that the node needs for its next start. A repair takes a
// new one.
func (c *check) checkSnapshotGap() {
	index, err := c.Stores.SnapshotGap()
	if err != nil && !errors.Is(err, raftlog.ErrClosed) {
		c.result.Add(snapshotsPath, false, "%v", err)
	}
	if index == 0 {
		return
	}

	problem := fmt.Sprintf("no snapshot reaches the start of the log at index %d, so the node cannot restart", index+1)
	if c.repair {
		if err = c.TakeSnapshot(); err != nil {
			problem += fmt.Sprintf("; cannot take a new one: %v", err)
		}
	}
	c.result.Add(snapshotsPath, c.repair && err == nil, "%s", problem)
}

// SnapshotGap returns the index of the last entry that the log has dropped, if no snapshot includes
// that entry. Otherwise it returns 0.
func (s Stores) SnapshotGap() (uint64, error) {
	// A snapshot is finished before the state or the log depends on it, so read the snapshots last.
	dropped := s.State.Image().Index // the log is empty right after a snapshot from the leader
	first, _, err := s.Log.Bounds()
	if first > 0 {
		dropped = first - 1
	}
	if err != nil || dropped == 0 {
		return 0, err
	}

	snapshots, err := s.Snapshots()
	if err != nil {
		return 0, err
	}
	if reaches, err := snapshots.Reaches(dropped); reaches || err != nil {
		return 0, err
	}
	return dropped, nil
}

// checkModes reports private files that other users can read or change, which would prevent the
// node's next start. A repair restricts their permissions.
func (c *check) checkModes() {
	err := c.Dir.TooOpen(func(name string, is, want fs.FileMode) error {
		repaired := c.repair && os.Chmod(c.Dir.File(name), want) == nil
		c.result.Add(name, repaired, "has mode %04o: other users could read or change it; set it to %04o with chmod", is, want)
		return nil
	})
	if err != nil {
		c.result.Add("tls", false, "%v", err)
	}
}

// PublishedKeySet reads a tenant's JWKS from the published files in dir.
func PublishedKeySet(dir, tenant string) (*cluster.KeySet, error) {
	if err := store.CheckKeysetOwner(tenant); err != nil { // validate before using it in a path
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}
	b, err := os.ReadFile(filepath.Join(dir, "data", "keys", tenant, "jwks.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return &cluster.KeySet{JWKS: json.RawMessage(`{"keys":[]}`)}, nil
	}
	if err != nil {
		return nil, store.Errorf(store.CodeUnavailable, "%v", err)
	}
	if !json.Valid(b) {
		return nil, store.Errorf(store.CodeIntegrity, "the file jwks.json of tenant %q is damaged", tenant).WithHint("repair it with: cpctl cluster check --repair")
	}
	return &cluster.KeySet{JWKS: b}, nil
}
