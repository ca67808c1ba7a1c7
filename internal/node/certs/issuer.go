package certs

import (
	"context"
	"log/slog"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// MinTTL is the shortest certificate lifetime. It leaves time for an election during a renewal.
const MinTTL = 5 * time.Second

// Issuer signs certificates, manages tokens and rotates the CA while this node is the leader.
type Issuer struct {
	Options
	holder *Holder

	renewals core.SlowMutex // serializes user renewals, so that the rate limit is exact
	rollover core.SlowMutex // serializes the steps of a CA rotation
	failures limit.Once     // suppresses repeated log lines about a failed rotation
}

func NewIssuer(o Options, h *Holder) *Issuer {
	return &Issuer{Options: o, holder: h}
}

// sign issues a certificate for a CSR and an identity. The caller must commit the returned record
// before it hands out the certificate.
func (i *Issuer) sign(csr []byte, id pki.Identity) (*cluster.Enrolment, mutation.Certificate, error) {
	img := i.Node.Image()
	ca, err := clusterinfo.Authority(img, i.ClusterKeys())
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	now := i.Clock()
	certPEM, serial, err := ca.Sign(csr, id, i.TTL, now)
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	_, ends, err := pki.Credentials{CertPEM: certPEM}.Term()
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	f := clusterinfo.ClusterInfo(img)
	e := &cluster.Enrolment{
		ClusterID:  id.ClusterID,
		Generation: id.Generation,
		CertPEM:    certPEM,
		CAPEM:      []byte(f.Bundle()),
	}
	record := mutation.Certificate{
		Serial:    serial,
		Role:      string(id.Role),
		Name:      id.Name,
		NodeID:    id.NodeID,
		Tenant:    id.Tenant,
		NotAfter:  store.TimeOf(ends),
		IssuedAt:  store.TimeOf(now),
		Authority: ca.ID(),
	}
	return e, record, nil
}

// SignWithoutRecord issues a certificate that names a mirror token or a trust. It needs no record,
// because every use of it is checked against the token or trust. SignWithoutRecord adds the cluster
// and the generation to id.
func (i *Issuer) SignWithoutRecord(csr []byte, id pki.Identity, notAfter time.Time) (*cluster.Enrolment, error) {
	img := i.Node.Image()
	ca, err := clusterinfo.Authority(img, i.ClusterKeys())
	if err != nil {
		return nil, store.Errorf(store.CodeUnavailable, "node %s cannot sign certificates: %v", i.Node.Name(), err)
	}

	id.ClusterID, id.Generation, id.Recovery = i.Identity.ClusterID, i.Identity.Generation, i.Identity.Recovery
	now := i.Clock()
	certPEM, _, err := ca.Sign(csr, id, notAfter.Sub(now), now)
	if err != nil {
		return nil, err
	}
	f := clusterinfo.ClusterInfo(img)
	return &cluster.Enrolment{ClusterID: id.ClusterID, Generation: id.Generation, CertPEM: certPEM, CAPEM: []byte(f.Bundle())}, nil
}

// Options configure a [Holder] and an [Issuer].
type Options struct {
	Node     core.Node
	Identity *nodedir.Identity
	Dir      *nodedir.Dir
	Conns    *port.Conns // open connections, closed when the peer's certificate becomes invalid
	Log      *slog.Logger

	// Settled reports whether this node has finished replaying states that may predate its credentials.
	Settled func() bool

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
	// Leader returns the member that leads, if this node knows it.
	Leader func() (cluster.Member, bool)
	// AskLeader asks the leader to renew this node's certificate. It may be nil.
	AskLeader func(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error)
	// Record writes this node's automatic changes to the audit log.
	Record func(audit.Event)
}
