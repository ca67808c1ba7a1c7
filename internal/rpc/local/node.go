package local

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Node is the server's view of the Raft node. Package fullnode declares optional methods.
type Node interface {
	Name() string
	ID() string
	ClusterID() string

	Image() *store.Image
	// Readable returns an error if stale reads must not be served.
	Readable() error
	// WaitApplied waits until this node has applied the index.
	WaitApplied(ctx context.Context, index uint64) error
	// WaitPublished waits until this node has published the index.
	WaitPublished(ctx context.Context, index uint64) error
	// Stopping reports whether the node has stopped applying entries.
	Stopping() bool
	// SinceContact returns the time since the last contact with a leader. It is negative if there was none.
	SinceContact() time.Duration

	Progress() cluster.Progress
	Check(ctx context.Context, repair bool) *cluster.SelfCheck
	// CheckState returns an error if this node's state has diverged and must not be served.
	CheckState() *store.Error
	// DigestAt returns this node's state digest at index. theirs is the calling node's digest.
	DigestAt(ctx context.Context, index uint64, theirs string) (string, error)
	// LastHeard returns another member's most recent progress report.
	LastHeard(nodeID string) (cluster.Progress, bool)
	Members() []cluster.Member
	// Roster returns the members, and the index of the last membership change.
	Roster() (members []cluster.Member, index uint64)
	Leader() (cluster.Member, bool)
	NameOf(nodeID string) string

	// PrivateJWK decrypts a signing key from this node's state.
	PrivateJWK(tenant, kid string) ([]byte, error)

	// Departing must be called before this node requests its own removal. Call done once the caller has
	// the response.
	Departing() (done func())
	// Depart stops the node after it has left.
	Depart(by string)

	// ClusterKey returns a cluster key to send to another node.
	ClusterKey(keyID string) ([]byte, error)

	// CheckCertificate returns an error if the caller's certificate is invalid according to this node's state.
	CheckCertificate(by access.Actor) error
	// RejectionFor returns the reason to reject a certificate, or nil to accept it.
	RejectionFor(serial, nodeID string) (why *store.Error, removed bool)
	Dial(ctx context.Context, m cluster.Member, protocol string) (net.Conn, error)
	Listener(protocol string) net.Listener

	// The remaining methods are for the leader. On any other node, they return CodeUnavailable and
	// change nothing.

	ReadIndex(ctx context.Context) (uint64, error)
	Write(context.Context, *mutation.Request, access.Actor) (*mutation.Answer, error)
	// Ready returns the read index if a write would be accepted.
	Ready(ctx context.Context, by access.Actor) (uint64, error)
	RecordExport(ctx context.Context, tenant, kid, node string, by access.Actor) (exported string, index uint64, err error)
	Enrol(ctx context.Context, req cluster.EnrolRequest, by access.Actor) (*cluster.Enrolment, error)
	Admit(ctx context.Context, req cluster.AdmitRequest) error
	CreateToken(ctx context.Context, args cluster.TokenRequest, by access.Actor) (*cluster.TokenAnswer, error)
	RevokeToken(ctx context.Context, id string, by access.Actor) (*cluster.TokenAnswer, error)
	Remove(ctx context.Context, args cluster.RemoveRequest, by access.Actor) (*cluster.RemoveResult, error)
	Promote(ctx context.Context, name string, by access.Actor) (*cluster.PromoteResult, error)
	SetAutoremove(ctx context.Context, a mutation.Autoremove, seen *mutation.Autoremove, by access.Actor) (index uint64, err error)
	Transfer(ctx context.Context, args cluster.TransferRequest, by access.Actor) (*cluster.Transferred, error)
	Restore(ctx context.Context, archive io.Reader, args cluster.RestoreRequest, by access.Actor) (*cluster.RestoreResult, error)
	Rekey(ctx context.Context, args cluster.RekeyRequest, by access.Actor) (*cluster.Rekeyed, error)
	Renew(ctx context.Context, csr []byte, by access.Actor) (*cluster.Enrolment, error)
	Revoke(ctx context.Context, serial string, by access.Actor) (revoked mutation.Certificate, index uint64, err error)
	Rotate(ctx context.Context, args cluster.RotateRequest, by access.Actor) (*cluster.Authorities, error)
}
