package node

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/internal/node/certs"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/trusts"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// MinCertTTL is the shortest certificate lifetime. It leaves time for an election during a renewal.
const MinCertTTL = certs.MinTTL

// loadCredentials reads this node's cluster keys and certificate, and creates the components that
// use them.
func (n *Node) loadCredentials() error {
	ring, credentials, err := n.dir.LoadSecrets(n.self)
	if err != nil {
		return err
	}

	if err := n.convertKeys(); err != nil {
		return err
	}

	n.keys = n.newKeys()
	n.keys.Use(ring)

	n.conns = &port.Conns{Dialer: n.dialTCP, Lookup: n.network().LookupHost, Now: n.cfg.Now}
	options := certs.Options{
		Node:        host{n},
		Identity:    n.self,
		Dir:         n.dir,
		Conns:       n.conns,
		Log:         n.cfg.Log,
		TTL:         n.cfg.CertTTL,
		Clock:       n.cfg.Now,
		ClockOffset: n.clock.Skew,
		ClusterKeys: n.keys.Ring,
		SealingKey:  n.keys.SealingKey,
		Settled:     n.settled.Load,
		Heard:       n.recentStatus,
		LockMembers: n.lockMembers,
		Leader:      n.Leader,
		AskLeader:   n.cfg.Renew,
		Record:      n.cfg.Record,
	}
	n.ownCertificate = certs.NewHolder(options)
	n.issuer = certs.NewIssuer(options, n.ownCertificate)
	n.trusts = trusts.New(n.issuer)

	n.conns.Check = n.ownCertificate.CheckPeer
	n.conns.Met = func(peer pki.Identity, err error) {
		if !n.stopIfSuperseded(err) {
			n.ownCertificate.Met(peer, err)
		}
	}
	return n.ownCertificate.Use(credentials)
}

// recentStatus returns the recent status of a member, which may be this node.
func (n *Node) recentStatus(nodeID string) (cluster.Progress, bool) {
	if nodeID == n.self.NodeID {
		return n.Progress(), true
	}
	return n.latestProgress(nodeID)
}

// lockMembers blocks membership changes until unlock is called.
func (n *Node) lockMembers(ctx context.Context) (unlock func(), err error) {
	if err := n.members.Lock(ctx); err != nil {
		return nil, err
	}
	return n.members.Unlock, nil
}

// RejectionFor returns an error if this node's state shows that a certificate was revoked or its node
// was removed. nodeID is empty for a user's certificate.
//
// If this node's state has diverged from the majority, the result removed is always false. A single
// false report of a removal could stop the peer permanently.
func (n *Node) RejectionFor(serial, nodeID string) (why *store.Error, removed bool) {
	why, removed = certs.Refusal(host{n}.Image(), serial, nodeID)
	return why, removed && n.Drifted() == nil
}

// CheckCertificate validates an actor's certificate against this node's state, which must be current. It
// returns nil for an actor without a certificate.
func (n *Node) CheckCertificate(by access.Actor) error { return certs.CheckActor(n.Image(), by) }

// Renew signs a certificate for the key in csr, for an actor that already has a certificate. It
// runs only on the leader.
func (n *Node) Renew(ctx context.Context, csr []byte, by access.Actor) (*cluster.Enrolment, error) {
	return n.issuer.Renew(ctx, csr, by)
}

// Enrol signs and records the first certificate of a node or user. The request must carry a token,
// or the actor must be allowed to admit members. It runs only on the leader.
func (n *Node) Enrol(ctx context.Context, req cluster.EnrolRequest, by access.Actor) (*cluster.Enrolment, error) {
	return n.issuer.Enrol(ctx, req, by)
}

// CreateToken records a new join, login or registrar token. It runs only on the leader.
func (n *Node) CreateToken(
	ctx context.Context,
	req cluster.TokenRequest,
	by access.Actor,
) (*cluster.TokenAnswer, error) {
	return n.issuer.CreateToken(ctx, req, by)
}

// RevokeToken revokes an unused token. It runs only on the leader.
func (n *Node) RevokeToken(ctx context.Context, id string, by access.Actor) (*cluster.TokenAnswer, error) {
	return n.issuer.RevokeToken(ctx, id, by)
}

// Revoke revokes a certificate and all others in its renewal chain. It returns the log index at
// which each node closes the holder's connections. It runs only on the leader.
func (n *Node) Revoke(ctx context.Context, serial string, by access.Actor) (mutation.Certificate, uint64, error) {
	return n.issuer.Revoke(ctx, serial, by)
}

// Rotate starts a CA rotation, reports its progress, or finishes it. It runs only on the leader.
func (n *Node) Rotate(ctx context.Context, req cluster.RotateRequest, by access.Actor) (*cluster.Authorities, error) {
	return n.issuer.Rotate(ctx, req, by)
}

// authorize checks on the leader that the actor's certificate is valid and that its role allows the
// action. The node that accepted the connection has already checked the certificate, but it may not
// have applied a recent revocation. The leader has applied every acknowledged revocation.
func (n *Node) authorize(by access.Actor, do access.Action, tenant string) error {
	if err := n.CheckCertificate(by); err != nil {
		return err
	}
	return access.Check(by, do, tenant)
}

// stopIfSuperseded stops this node if err proves, with a member's certificate, that the cluster was
// recovered without it. The node's data is then obsolete. A caller's certificate proves nothing: it
// may have been renewed at an isolated copy on which somebody rehearsed a recovery.
func (n *Node) stopIfSuperseded(err error) bool {
	var other *pki.OtherGeneration
	if !errors.As(err, &other) || !other.Later() || other.Peer.Role != access.Node {
		return false
	}
	n.fail(other)
	return true
}

// certificateProblem returns the status code for a problem with this node's certificate, or "" if it is valid.
func (n *Node) certificateProblem() string {
	if n.membership.IsRevoked() {
		return "certificate_revoked"
	}
	return n.ownCertificate.Standing()
}
