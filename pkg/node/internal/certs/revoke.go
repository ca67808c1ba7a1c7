package certs

import (
	"context"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// Revoke takes a certificate back, and with it all of its line: the one that it was
// renewed from, and those that were renewed from it. It returns once the state of this node
// says so, with the index. Every node closes the holder's connections when it gets there.
//
// The certificate of a voter is not revoked alone: its vote would still count for the quorum and could
// not be heard. A removal does both.
func (i *Issuer) Revoke(ctx context.Context, serial string, by access.Actor) (mutation.Certificate, uint64, error) {
	if err := core.MayDo(ctx, i.Node, by, access.Certs, ""); err != nil {
		return mutation.Certificate{}, 0, err
	}

	unlock, err := i.LockMembers(ctx) // no node is admitted or promoted until the end
	if err != nil {
		return mutation.Certificate{}, 0, err
	}
	defer unlock()

	// 1. Its record.
	img := i.Node.Image()
	c := records.Certificate(img, serial)
	if c.Serial == "" {
		return c, 0, store.Errorf(store.CodeNotFound, "certificate %q is not on record", serial).WithHint("see: cpctl cert list")
	}

	for _, m := range i.Node.Members() {
		if c.NodeID != "" && m.ID == c.NodeID && m.Voter {
			return c, 0, store.Errorf(store.CodeRefused, "certificate %s is that of node %q, which votes: without it the vote is lost and still counts", serial, m.Name).
				WithHint("remove the node, which takes its certificates back: cpctl cluster remove %s", m.Name)
		}
	}

	if c.Revoked {
		return c, img.Index, nil
	}

	// 2. The revocation.
	index, err := core.Record(ctx, i.Node, by.String(), mutation.SysRevoke, mutation.Revoke{
		NodeID: c.NodeID,
		Name:   c.Name,
		Line:   c.LineOf(),
		Why:    errtext.RevokedBy + by.String(),
	})
	if err != nil {
		return c, 0, err
	}

	i.Log.Info("revoked a certificate", "serial", c.Serial, "of", c.Role+"/"+c.Name, "by", by.String())
	return records.Certificate(i.Node.Image(), serial), index, nil
}
