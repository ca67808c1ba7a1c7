package node

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/certs"
	"github.com/cpctl/cpctl/pkg/node/internal/port"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// MinCertTTL is the shortest life of a certificate. It leaves a renewal the time that an
// election may take.
const MinCertTTL = certs.MinTTL

// loadCredentials reads the cluster keys and the certificate of this node, and makes the
// parts that need them.
func (n *Node) loadCredentials() error {
	ring, credentials, err := n.dir.LoadSecrets(n.self)
	if err != nil {
		return err
	}

	n.keys = n.newKeys()
	n.keys.Use(ring)

	n.open = &port.Conns{Dialer: n.dialTCP}
	options := certs.Options{
		Node:        host{n},
		Identity:    n.self,
		Dir:         n.dir,
		Conns:       n.open,
		Log:         n.cfg.Log,
		TTL:         n.cfg.CertTTL,
		Clock:       n.cfg.Now,
		ClockOffset: n.clock.Skew,
		ClusterKeys: n.keys.Ring,
		SealingKey:  n.keys.SealingKey,
		Heard:       n.heardNow,
		LockMembers: n.lockMembers,
		Leader:      n.Leader,
		AskLeader:   n.cfg.Renew,
		Record:      n.cfg.Record,
	}
	n.holder = certs.NewHolder(options)
	n.issuer = certs.NewIssuer(options, n.holder)

	n.open.Check = n.holder.CheckPeer
	n.open.Met = func(peer pki.Identity, err error) {
		if !n.leftBehind(err) {
			n.holder.Met(peer, err)
		}
	}
	return n.holder.Use(credentials)
}

// heardNow returns what a member, also this one, said of itself a moment ago.
func (n *Node) heardNow(nodeID string) (cluster.Progress, bool) {
	if nodeID == n.self.NodeID {
		return n.Progress(), true
	}
	return n.heard(nodeID)
}

// lockMembers keeps the members of the cluster as they are until unlock is called.
func (n *Node) lockMembers(ctx context.Context) (unlock func(), err error) {
	if err := n.members.Lock(ctx); err != nil {
		return nil, err
	}
	return n.members.Unlock, nil
}

// Revoked reports whether a certificate was taken back, as far as this node knows.
func (n *Node) Revoked(serial string) bool {
	return records.Certificate(host{n}.Image(), serial).Revoked
}

// Farewell returns why this node refuses the holder of a certificate: the certificate was
// revoked, or its node was removed from the cluster. Nil: the certificate is good, as far
// as this node knows. nodeID is empty for a person.
//
// A node whose state is not the majority's refuses, too, and does not say removed: a node
// that hears that from one member ends for good.
func (n *Node) Farewell(serial, nodeID string) (why *store.Error, removed bool) {
	why, removed = certs.Refusal(host{n}.Image(), serial, nodeID)
	return why, removed && n.Drifted() == nil
}

// Good reports why the certificate of an actor is not accepted, by the state of this node, which has
// to be the newest. It is nil for an actor without a certificate.
func (n *Node) Good(by access.Actor) error { return certs.CheckActor(n.Image(), by) }

// Renew signs the next certificate of an actor who has one, for the key of a request. Only
// the leader does.
func (n *Node) Renew(ctx context.Context, csr []byte, by access.Actor) (*cluster.Enrolment, error) {
	return n.issuer.Renew(ctx, csr, by)
}

// Enrol signs the certificate of a newcomer and puts it on record. Either the newcomer
// shows a token, or the actor who asks may admit members. Only the leader does.
func (n *Node) Enrol(ctx context.Context, req cluster.EnrolRequest, by access.Actor) (*cluster.Enrolment, error) {
	return n.issuer.Enrol(ctx, req, by)
}

// CreateToken puts a token on record, with which one newcomer gets a certificate. Only the
// leader does.
func (n *Node) CreateToken(ctx context.Context, req cluster.TokenRequest, by access.Actor) (*cluster.TokenAnswer, error) {
	return n.issuer.CreateToken(ctx, req, by)
}

// RevokeToken ends a token that was not used. Only the leader does.
func (n *Node) RevokeToken(ctx context.Context, id string, by access.Actor) (*cluster.TokenAnswer, error) {
	return n.issuer.RevokeToken(ctx, id, by)
}

// Revoke takes a certificate back, with those that it was renewed from and those that were
// renewed from it. It returns the index from which on every node closes the holder's
// connections. Only the leader does.
func (n *Node) Revoke(ctx context.Context, serial string, by access.Actor) (mutation.Certificate, uint64, error) {
	return n.issuer.Revoke(ctx, serial, by)
}

// The phases of a change of the certificate authority.
const (
	CAOne       = cluster.CAOne
	CAAnnounced = cluster.CAAnnounced
	CASwitched  = cluster.CASwitched
)

// Rotate begins a roll-over of the authority, tells how far it is, or ends it. Only the
// leader does.
func (n *Node) Rotate(ctx context.Context, req cluster.RotateRequest, by access.Actor) (*cluster.Authorities, error) {
	return n.issuer.Rotate(ctx, req, by)
}

// may checks on the leader whether an actor may do something in a tenant: by the
// certificate of the actor, and by its role. The node that let the actor in may not know
// yet that the certificate was revoked. The leader has applied every revocation that was
// answered.
func (n *Node) may(by access.Actor, do access.Action, tenant string) error {
	if err := n.Good(by); err != nil {
		return err
	}
	return access.Check(by, do, tenant)
}

// leftBehind stops this node if an error says that the cluster was recovered without it, and a
// certificate proves that the cluster's authority says so. The data on its disk is useless then.
func (n *Node) leftBehind(err error) bool {
	var other *pki.OtherGeneration
	if !errors.As(err, &other) || !other.Later() {
		return false
	}
	n.fail(other)
	return true
}

// standing returns what status says of this node's certificate: "" if it is good.
func (n *Node) standing() string {
	if n.membership.IsRevoked() {
		return "certificate_revoked"
	}
	return n.holder.Standing()
}
