package credentials

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Export returns the private part of a signing key once the export is committed to the Raft log. The
// leader only records the export. This node decrypts the key from its own state, so that private
// keys are never sent between nodes.
func (s *Service) Export(ctx context.Context, by local.Caller, a cluster.ExportRequest) (*cluster.ExportAnswer, error) {
	r, err := local.OnLeader(ctx, s, by, PeerExport, a)
	if errors.Is(err, store.ErrUnavailable) {
		if kid, ok := s.repeatableExport(by, a); ok {
			r, err = cluster.ExportRecord{KID: kid}, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if err := s.CatchUp(ctx, r.Index); err != nil {
		return nil, err
	}

	key, err := s.Node.PrivateJWK(s.Node.Image(), a.Tenant, r.KID)
	if err != nil {
		return nil, err
	}

	s.Log.Warn("exported a private key", "tenant", a.Tenant, "kid", r.KID, "actor", by.String(), "index", r.Index)
	return &cluster.ExportAnswer{Tenant: a.Tenant, KID: r.KID, Index: r.Index, Key: key}, nil
}

// CheckAtSocket denies the export of a private key over the network.
func CheckAtSocket(by access.Actor) error {
	if by.Source == access.Unix {
		return nil
	}
	return store.Errorf(store.CodeDenied, "private keys can be exported only through a node's Unix socket").
		WithHint("run the command on a node's machine, as root or as the node's user")
}

// ExportClusterKey returns the plaintext of cluster.key. It needs no leader, because the key is most
// urgently needed when the cluster is failing.
func (s *Service) ExportClusterKey(_ context.Context, by local.Caller, _ struct{}) (*cluster.ClusterKeyAnswer, error) {
	if err := CheckAtSocket(by.Actor); err != nil {
		return nil, err
	}

	s.Log.Warn("exported the cluster key", "actor", by.String())
	return &cluster.ClusterKeyAnswer{Key: s.Node.Keys.Ring().Encode()}, nil
}

// leaderlessExportDelay is how long a node must have been without a leader before it exports a key
// again without a Raft log entry. The delay lets an ordinary election or restart finish, so that the
// export is recorded as usual.
const leaderlessExportDelay = 2 * time.Second

// repeatableExport reports whether this node may export the requested key without a Raft log entry,
// and returns the key's ID. It may if there is no leader, the key is active, and the cluster has
// already recorded an export of the key through this node. This lets a machine that keeps its
// exported keys only in memory sign again if it reboots during an outage. The audit log still records
// the call.
func (s *Service) repeatableExport(by local.Caller, a cluster.ExportRequest) (kid string, ok bool) {
	leaderless := s.Node.SinceContact()
	if leaderless < 0 {
		leaderless = time.Since(s.started)
	}
	if _, known := s.Node.Leader(); known || leaderless < leaderlessExportDelay {
		return "", false
	}
	if s.Node.Readable() != nil || access.Check(by.Actor, access.Export, a.Tenant) != nil {
		return "", false
	}

	img := s.Node.Image()
	keysetDoc := img.Get(store.KeysetPath(a.Tenant))
	var exports mutation.Exports
	if keysetDoc == nil || !img.System(applier.ExportsPath(a.Tenant), &exports) {
		return "", false
	}
	keyset, err := store.Stored[store.Keyset](keysetDoc)
	if err != nil {
		return "", false
	}
	key, err := applier.Exportable(keyset, a.KID)
	if err != nil || key.State != store.KeyActive {
		return "", false
	}

	exportedHere := func(e mutation.Exported) bool { return e.KID == key.KID && e.Node == s.Node.Name() }
	return key.KID, slices.ContainsFunc(exports.Last, exportedHere)
}

// exportHere runs on the leader and records a key export in the Raft log. The record names the node
// that received the request.
func (s *Service) exportHere(ctx context.Context, by local.Caller, a cluster.ExportRequest) (r cluster.ExportRecord, err error) {
	node := s.Node.Name()
	if by.Conn.By.Role == access.Node {
		node = by.Conn.By.Name
	}
	r.KID, r.Index, err = s.Node.RecordExport(ctx, a.Tenant, a.KID, node, by.Actor)
	return r, err
}

// keyCheckTimeout is how long a node may take to publish the newest keys.
const keyCheckTimeout = 3 * time.Second

// CheckKeys acts as a relying party: it fetches a tenant's JWKS from every member and uses it to
// verify a sample token from each signing key.
func (s *Service) CheckKeys(ctx context.Context, by local.Caller, args cluster.KeyCheckRequest) (*cluster.KeyCheck, error) {
	tenant := args.Tenant
	if err := access.Check(by.Actor, access.Read, tenant); err != nil {
		return nil, err
	}
	for {
		before, info, err := s.ReadState(ctx, by.Actor, cluster.ReadOptions{})
		if err != nil {
			return nil, err
		}
		out := &cluster.KeyCheck{
			FormatVersion: store.FormatVersion,
			Kind:          "key_check",
			Tenant:        tenant,
			Index:         info.Index,
		}
		out.Keys, err = s.Node.SampleTokens(s.Node.Image(), tenant)
		if err != nil {
			return nil, err
		}

		out.Nodes, _ = local.AskEach(s.Node.Members(), func(m cluster.Member) (cluster.NodeKeyCheck, error) {
			return s.checkKeysAt(ctx, m, tenant, out.Keys), nil
		})

		// Start over if the keyset changed during the check: a removed key would be reported as an
		// error.
		if path := store.KeysetPath(tenant); before.Get(path) == s.Node.Image().Get(path) || ctx.Err() != nil {
			return out, nil
		}
	}
}

// keySet returns a tenant's JWKS as this node publishes it.
func (s *Service) keySet(ctx context.Context, _ local.Caller, args cluster.KeyCheckRequest) (*cluster.KeySet, error) {
	set, err := s.Node.PublishedKeySet(args.Tenant)
	if err == nil {
		return set, nil
	}

	// A new node may be about to publish its first files.
	ctx, cancel := context.WithTimeout(ctx, keyCheckTimeout)
	defer cancel()
	_ = s.Node.WaitPublished(ctx, 0) // the second attempt explains a failure
	return s.Node.PublishedKeySet(args.Tenant)
}

// checkKeysAt verifies the tokens against one member's JWKS. It retries for up to keyCheckTimeout,
// because the member may not have published the newest keys yet.
func (s *Service) checkKeysAt(ctx context.Context, m cluster.Member, tenant string, tokens []cluster.SampleToken) cluster.NodeKeyCheck {
	n := cluster.NodeKeyCheck{Name: m.Name, Refused: []string{}}
	for end := time.Now().Add(keyCheckTimeout); ; {
		set, err := local.Ask(ctx, s, m, PeerKeySet, cluster.KeyCheckRequest{Tenant: tenant})
		if err != nil {
			n.Reason = err.Error()
			return n
		}

		n.Checked = true
		n.Refused = set.Refuses(tokens)
		if len(n.Refused) == 0 {
			return n
		}
		if time.Now().After(end) || !loop.Sleep(ctx, 100*time.Millisecond) {
			return n
		}
	}
}

// clusterKey returns a cluster key to another node of the cluster.
func (s *Service) clusterKey(_ context.Context, by local.Caller, args cluster.ClusterKeyRequest) (*cluster.ClusterKeyAnswer, error) {
	node := by.Conn.By
	if node.Role != access.Node {
		return nil, store.Errorf(store.CodeDenied, "only nodes may fetch cluster keys")
	}

	key, err := s.Node.ClusterKey(args.KeyID)
	if err != nil {
		return nil, err
	}

	s.Log.Info("sent a cluster key to a node", "key", args.KeyID, "node", node.Name)
	return &cluster.ClusterKeyAnswer{Key: key}, nil
}

// FetchKey gets a cluster key from another member.
func (s *Service) FetchKey(ctx context.Context, m cluster.Member, keyID string) ([]byte, error) {
	args := cluster.ClusterKeyRequest{KeyID: keyID}
	r, err := local.Call(ctx, s, m, PeerClusterKey, nil, args)
	if err != nil {
		return nil, err
	}
	return r.Key, nil
}
