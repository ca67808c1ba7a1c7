package certs

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Renewals are rate limited, because even users with the reader role may renew, and each
// certificate stays in the state until it expires. An identity gets at most renewalsAtOnce
// certificates in each period of TTL/renewalsSpan. More than one is allowed so that a caller can
// retry after a lost response or a full disk.
const (
	renewalsAtOnce = 8
	renewalsSpan   = 10
)

// RenewOwn requests this node's next certificate from the leader, which may be this node.
func (i *Issuer) RenewOwn(ctx context.Context, csr []byte) (*cluster.Enrolment, error) {
	self := access.Actor{Role: access.Node, Name: i.Identity.Name, Serial: i.holder.current.Load().ID.Serial, Source: i.Identity.Advertise}
	e, err := i.Renew(ctx, csr, self)
	if err == nil { // a remote leader would write the audit event itself
		id, _ := pki.Credentials{CertPEM: e.CertPEM}.Identity()
		i.Record(audit.Event{
			Actor:   self.String(),
			Serial:  self.Serial,
			Source:  self.Source,
			Type:    "cert.renew",
			Target:  self.String(),
			Result:  audit.OK,
			Message: "certificate " + id.Serial,
		})
	}

	if !errors.Is(err, store.ErrUnavailable) {
		return e, err
	}

	leader, known := i.Leader()
	if !known || leader.ID == i.Identity.NodeID || i.AskLeader == nil {
		return nil, err
	}
	return i.AskLeader(ctx, leader, csr)
}

// Renew signs a certificate with a new key for an actor that already has one.
func (i *Issuer) Renew(ctx context.Context, csr []byte, by access.Actor) (*cluster.Enrolment, error) {
	// 1. Authorize the actor and find its current certificate.
	if _, err := i.Node.Lead(ctx); err != nil {
		return nil, err
	}
	if by.Serial == "" {
		return nil, store.Errorf(store.CodeInvalid, "%s has no certificate to renew", by)
	}
	if err := i.Node.Authorize(by, access.Renew, by.Tenant); err != nil {
		return nil, err
	}

	old, err := i.renewable(by)
	if err != nil {
		return nil, err
	}

	// 2. Apply the rate limit. Lock only for users, because a node never sends concurrent requests.
	if by.Role != access.Node {
		i.renewals.Lock()
		defer i.renewals.Unlock()
		if ctx.Err() != nil {
			return nil, propose.NotProposed(propose.CallerGone)
		}
	}
	if err := i.checkRenewals(old); err != nil {
		return nil, err
	}

	// 3. Sign the certificate, and record it before returning it.
	id := pki.Identity{
		Role:       by.Role,
		Name:       old.Name,
		Tenant:     old.Tenant,
		NodeID:     old.NodeID,
		ClusterID:  i.Identity.ClusterID,
		Generation: i.Identity.Generation,
		Recovery:   i.Identity.Recovery,
	}
	e, record, err := i.sign(csr, id)
	if err != nil {
		return nil, err
	}

	record.Voter = old.Voter
	record.FirstSerial = old.LineOf()
	if _, err := core.CommitSystemMutation(ctx, i.Node, by.String(), mutation.SysCert, record); err != nil {
		return nil, err
	}
	return e, nil
}

// renewable returns the record of an actor's certificate, or an error if it cannot be renewed.
func (i *Issuer) renewable(by access.Actor) (mutation.Certificate, error) {
	old := clusterinfo.Certificate(i.Node.Image(), by.Serial)
	if old.Serial == "" && by.Role == access.Node { // a self-signed node certificate has no record
		for _, record := range clusterinfo.Nodes(i.Node.Image()) {
			if record.Name == by.Name && !record.Revoked {
				return record, nil
			}
		}
	}

	switch {
	case old.Serial == "":
		return old, store.Errorf(store.CodeDenied, "certificate %s is unknown to this cluster", by.Serial)
	case old.Revoked:
		return old, store.Errorf(store.CodeDenied, "certificate %s %s", by.Serial, old.Fate())
	case old.Role != string(by.Role) || old.Name != by.Name || old.Tenant != by.Tenant:
		return old, store.Errorf(store.CodeDenied, "certificate %s does not belong to %s", by.Serial, by)
	// A node may renew an expired certificate over a connection that it opened before the expiry.
	case old.NotAfter <= store.TimeOf(i.Clock()) && by.Role != access.Node:
		return old, store.Errorf(store.CodeDenied, "certificate %s expired at %s", by.Serial, old.NotAfter)
	}

	return old, nil
}

// checkRenewals enforces the rate limit on the renewal chain of old. Only certificates from the active
// CA count. A certificate cannot outlive its CA, so renewals become more frequent as the CA nears its expiry,
// and would otherwise block the first renewal after a rotation.
func (i *Issuer) checkRenewals(old mutation.Certificate) error {
	span := i.TTL / renewalsSpan
	since := store.TimeOf(i.Clock().Add(-span))
	img := i.Node.Image()
	active := pki.AuthorityID([]byte(clusterinfo.ClusterInfo(img).CA))
	count := 0
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if img.System(doc.Path, &c) && c.LineOf() == old.LineOf() && c.IssuedAt > since && c.Authority == active {
			count++
		}
	}

	if count < renewalsAtOnce {
		return nil
	}
	return store.Errorf(store.CodeDenied, "too many renewals: the certificate of %s was renewed %d times in the last %s", access.HolderOf(old.Role, old.Name), count, store.Duration(span)).
		WithHint("use the latest certificate, or try again later; if that certificate is lost, ask an admin to revoke it with cpctl cert revoke, and to create a new token")
}
