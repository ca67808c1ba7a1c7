package rpc

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// AuthenticateArchive verifies the origin of an archive with the cluster keys. The proof comes from
// [snapshot.Contents]. If the node runs an earlier version that cannot verify it, the archive is
// reported as unauthenticated.
//
// A caller that requires an authentic archive must call this before [Client.Restore]. Restore itself
// rejects only forged archives, not unauthenticated ones, and a leader of an earlier version checks
// nothing.
func (c *Client) AuthenticateArchive(ctx context.Context, proof snapshot.Proof) (*cluster.Origin, error) {
	const method = "Cluster.AuthenticateArchive"
	attempt := func(ctx context.Context, conn *wire.Conn) (*cluster.Origin, error) {
		origin, err := wire.Do[snapshot.Proof, *cluster.Origin](ctx, conn, method, nil, proof)
		if wire.IsUnknownMethod(err, method) {
			return &cluster.Origin{Authenticity: snapshot.Unauthenticated, Reason: "the node runs an earlier version, which cannot authenticate archives"}, nil
		}
		return origin, err
	}
	retryable := func(err error) (bool, error) {
		return errors.Is(err, wire.ErrBroken) || errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown), err
	}
	return retry(ctx, c, attempt, retryable, func(last *store.Error) *store.Error { return last })
}

// Archives lists the archives stored on the nodes: scheduled backups, and those saved automatically
// before a restore or the deletion of a tenant.
func (c *Client) Archives(ctx context.Context, args cluster.ArchivesRequest) (*cluster.ArchiveList, error) {
	return callRetrying[cluster.ArchivesRequest, *cluster.ArchiveList](ctx, c, "Cluster.Archives", args)
}
