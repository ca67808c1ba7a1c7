package node

import (
	"context"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func (n *Node) newKeys() *clusterkeys.Keys {
	return clusterkeys.New(clusterkeys.Options{
		Node:           host{n},
		Dir:            n.dir,
		Log:            n.cfg.Log,
		Fetch:          n.cfg.FetchKey,
		Heard:          n.recentStatus,
		AskMembers:     n.pollSoon,
		LockMembers:    n.lockMembers,
		CheckDiskSpace: n.CheckDiskSpace,
		ProposeChange: func(ctx context.Context, build func(store.Time) (*mutation.Command, error)) propose.Outcome {
			return n.Writer.ProposeChange(ctx, build)
		},
		Settled: n.settled.Load,
		Term:    func() uint64 { return n.raft().CurrentTerm() },
		OnDisk:  n.onDisk,
	})
}

// convertKeys encrypts, re-encrypts or decrypts the keys in the data directory, as Config.Unlock
// requires.
func (n *Node) convertKeys() error {
	changed, err := n.dir.Convert(n.self)
	switch {
	case err != nil:
		return fmt.Errorf("convert the keys in %s: %w", n.dir.Path, err)
	case changed && n.cfg.Unlock.Encrypts():
		n.cfg.Log.Info("encrypted the private keys in the data directory with the first unlock key; keep a copy of that key off this machine",
			"unlock_key", n.cfg.Unlock.ID(), "file", n.cfg.Unlock.File())
	case changed:
		n.cfg.Log.Warn("decrypted the private keys in the data directory; the node no longer needs an unlock file")
	}
	return nil
}

// pollSoon makes watch poll the members without waiting for its next tick.
func (n *Node) pollSoon() { loop.Wake(n.pollNow) }

// onDisk waits until the published files have reached the given log index. It then syncs
// raft/committed, so that a power failure cannot roll this node back to an earlier index. It
// returns false if the published files cannot be written.
func (n *Node) onDisk(ctx context.Context, index uint64) (bool, error) {
	if n.files.Wait(ctx, index) != nil {
		return false, nil // this is logged elsewhere
	}
	if err := n.committed.Sync(); err != nil {
		return false, err
	}
	return true, nil
}

// EncryptedClusterKey returns the cluster keys that decrypt an archive of img, encrypted with the
// unlock key. It returns nil if the node does not encrypt its keys.
func (n *Node) EncryptedClusterKey(img *store.Image) ([]byte, error) {
	if !n.cfg.Unlock.Encrypts() {
		return nil, nil
	}

	// During a rekey, the node may not have the new key yet, or may have just deleted the old one.
	ring := n.Keys.Ring()
	if err := clusterinfo.CheckSealed(img, ring, func(string) error { return nil }); err != nil {
		return nil, fmt.Errorf("the node's cluster key does not match its state: %w", err)
	}
	return n.cfg.Unlock.Encrypt(unlock.ClusterKey, ring.Encode())
}
