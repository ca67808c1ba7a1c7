package certs

import (
	"context"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Revoke revokes a certificate and all earlier and later ones in its renewal chain. It returns the
// log index once this node has applied the revocation. Each node closes the holder's connections
// when it applies that entry.
//
// A voter's certificate can be revoked only by removing the voter. Otherwise the voter would be
// unreachable but still count toward the quorum size.
func (i *Issuer) Revoke(ctx context.Context, serial string, by access.Actor) (mutation.Certificate, uint64, error) {
	if err := core.MayDo(ctx, i.Node, by, access.Certs, ""); err != nil {
		return mutation.Certificate{}, 0, err
	}

	unlock, err := i.LockMembers(ctx) // blocks admissions and promotions
	if err != nil {
		return mutation.Certificate{}, 0, err
	}
	defer unlock()

	// 1. Find the certificate.
	img := i.Node.Image()
	c := clusterinfo.Certificate(img, serial)
	if trust, known := clusterinfo.TrustOf(img, serial); known && c.Serial == "" {
		return c, 0, store.Errorf(store.CodeRefused, "certificate %q is from trust %q and cannot be revoked on its own", serial, trust.Name).
			WithHint("to revoke all certificates of the trust: cpctl trust delete %s", store.ShellWord(trust.Name))
	}
	if c.Serial == "" {
		return c, 0, store.Errorf(store.CodeNotFound, "certificate %q not found", serial).
			WithHint("see: cpctl cert list\nto revoke a login through an SSO or another trust, delete that trust; see: cpctl trust list")
	}

	for _, m := range i.Node.Members() {
		if c.NodeID != "" && m.ID == c.NodeID && m.Voter {
			return c, 0, store.Errorf(store.CodeRefused, "certificate %s belongs to voter %q: revoking it would leave the cluster with an unreachable voter", serial, m.Name).
				WithHint("remove the node, which also revokes its certificates: cpctl cluster remove %s", store.ShellWord(m.Name))
		}
	}

	if c.Revoked {
		return c, img.Index, nil
	}

	// 2. Commit the revocation.
	index, err := core.CommitSystemMutation(ctx, i.Node, by.String(), mutation.SysRevoke, mutation.Revoke{
		NodeID:      c.NodeID,
		Name:        c.Name,
		FirstSerial: c.LineOf(),
		Why:         errtext.RevokedBy + by.String(),
	})
	if err != nil {
		return c, 0, err
	}

	i.Log.Info("revoked a certificate", "serial", c.Serial, "of", access.HolderOf(c.Role, c.Name).String(), "by", by.String())
	return clusterinfo.Certificate(i.Node.Image(), serial), index, nil
}
