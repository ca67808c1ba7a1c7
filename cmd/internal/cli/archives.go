package cli

import (
	"context"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// ArchiveCalls are the methods of a [Cluster] that check and list archives.
type ArchiveCalls interface {
	AuthenticateArchive(context.Context, snapshot.Proof) (*cluster.Origin, error)
	Archives(context.Context, cluster.ArchivesRequest) (*cluster.ArchiveList, error)
}

var _ ArchiveCalls = (*rpc.Client)(nil)
