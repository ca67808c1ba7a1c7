package certs

import (
	"context"
	"log/slog"
	"time"

	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/node/internal/port"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Options configure a [Holder] and an [Issuer].
type Options struct {
	Node     core.Node
	Identity *home.Identity
	Dir      *home.Dir
	Conns    *port.Conns // open connections, closed when the peer's certificate becomes invalid
	Log      *slog.Logger

	// TTL is the lifetime of the certificates that this node signs.
	TTL time.Duration
	// Clock returns this node's time. ClockOffset returns how far it is ahead of the cluster time,
	// or 0 if it is correct or the offset is unknown.
	Clock       func() time.Time
	ClockOffset func() time.Duration

	// ClusterKeys returns this node's cluster keys. SealingKey returns the cluster key that is
	// active in the given state.
	ClusterKeys func() pki.Keyring
	SealingKey  func(*store.Image) (pki.ClusterKey, error)

	// Heard returns the recent status of a member, which may be this node.
	Heard func(nodeID string) (cluster.Progress, bool)
	// LockMembers blocks membership changes until unlock is called.
	LockMembers func(ctx context.Context) (unlock func(), err error)
	// RaiseLevel raises the cluster to at least a level. See [core.Levels].
	RaiseLevel func(ctx context.Context, to uint32, because string) error
	// Leader returns the member that leads, if this node knows it.
	Leader func() (cluster.Member, bool)
	// AskLeader asks the leader to renew this node's certificate. It may be nil.
	AskLeader func(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error)
	// Record writes this node's automatic changes to the audit log.
	Record func(audit.Event)
}
