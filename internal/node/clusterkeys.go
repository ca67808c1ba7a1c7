package node

import (
	"context"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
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
			return n.writer.ProposeChange(ctx, build)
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

// Rekey starts or continues a rotation of the cluster key. If it returns before the rotation is
// finished, call it again and pass the rotation ID from the response's Roll field. It runs only on
// the leader.
func (n *Node) Rekey(ctx context.Context, roll string, by access.Actor) (*cluster.Rekeyed, error) {
	return n.keys.Rekey(ctx, roll, by)
}

// ClusterKey returns the encoded cluster key with the given ID. The caller must have verified that
// the recipient is a node of this cluster.
func (n *Node) ClusterKey(id string) ([]byte, error) { return n.keys.Key(id) }

// ExportClusterKey returns the plaintext of cluster.key. The caller must authorize and audit the
// export, and zero the result after use.
func (n *Node) ExportClusterKey() []byte { return n.keys.Ring().Encode() }

// EncryptedClusterKey returns the cluster keys that decrypt an archive of img, encrypted with the
// unlock key. It returns nil if the node does not encrypt its keys.
func (n *Node) EncryptedClusterKey(img *store.Image) ([]byte, error) {
	if !n.cfg.Unlock.Encrypts() {
		return nil, nil
	}

	// During a rekey, the node may not have the new key yet, or may have just deleted the old one.
	ring := n.keys.Ring()
	if err := clusterinfo.CheckSealed(img, ring, func(string) error { return nil }); err != nil {
		return nil, fmt.Errorf("the node's cluster key does not match its state: %w", err)
	}
	return n.cfg.Unlock.Encrypt(unlock.ClusterKey, ring.Encode())
}

// RequestKey returns the key for the keyed digests of requests and client secrets.
func (n *Node) RequestKey(img *store.Image) (pki.RequestKey, error) { return n.keys.RequestKey(img) }

// RecordExport commits a record that a private signing key is about to be exported through a node's
// socket, and returns the key ID and the log index.
func (n *Node) RecordExport(
	ctx context.Context,
	tenant, kid, node string,
	by access.Actor,
) (exported string, index uint64, err error) {
	return n.writer.RecordExport(ctx, tenant, kid, node, by)
}

// SampleTokens signs a test token with each of a tenant's private keys. The tokens have no claims
// and grant nothing.
func (n *Node) SampleTokens(tenant string) ([]cluster.SampleToken, error) {
	return n.keys.SampleTokens(n.Image(), tenant)
}

// PrivateJWK decrypts a private signing key. The caller must call [Node.RecordExport] first, and
// zero the result after use.
func (n *Node) PrivateJWK(tenant, kid string) ([]byte, error) {
	return n.keys.PrivateJWK(n.Image(), tenant, kid)
}
