package credentials

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Certs lists the certificates of the cluster.
func (s *Service) Certs(ctx context.Context, by local.Caller, args PageRequest) (*Page[cluster.CertInfo], error) {
	img, info, err := s.ReadState(ctx, by.Actor, args.ReadOptions)
	if err != nil {
		return nil, err
	}
	return pageOf(args, info, func(yield func(string, cluster.CertInfo) bool) {
		for _, c := range CertsOf(img, store.TimeOf(time.Now())) {
			// The keys sort like the list, because a space precedes every character of a name.
			if !yield(fmt.Sprintf("%s %s %020d %s", c.Role, c.Name, int64(c.Issued), c.Serial), c) {
				return
			}
		}
	}), nil
}

// CertsOf returns all certificates in the state, sorted by role, name and issue time.
func CertsOf(img *store.Image, now store.Time) []cluster.CertInfo {
	all := []mutation.Certificate{}
	newest := map[string]mutation.Certificate{}
	trusted := trustedAuthorities(img)
	for d := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if !img.System(d.Path, &c) {
			continue
		}
		all = append(all, c)
		if other, ok := newest[c.LineOf()]; !ok || applier.Newer(c, other) {
			newest[c.LineOf()] = c
		}
	}

	out := make([]cluster.CertInfo, len(all))
	for i, c := range all {
		out[i] = certInfo(c, newest[c.LineOf()].Serial, trusted, now)
	}
	slices.SortFunc(out, func(a, b cluster.CertInfo) int { // a team's role differs from the one in its record
		return cmp.Or(
			cmp.Compare(a.Role, b.Role),
			cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Issued, b.Issued),
			cmp.Compare(a.Serial, b.Serial),
		)
	})
	return out
}

// trustedAuthorities returns the ids of the trusted CAs.
func trustedAuthorities(img *store.Image) (ids []string) {
	var f mutation.Found
	img.System(applier.ClusterPath, &f)
	for _, ca := range []string{f.OldCA, f.CA, f.NextCA} {
		if ca != "" {
			ids = append(ids, pki.AuthorityID([]byte(ca)))
		}
	}
	return ids
}

// certInfo returns the description of a certificate. newest is the serial of its latest
// renewal.
func certInfo(c mutation.Certificate, newest string, trusted []string, now store.Time) cluster.CertInfo {
	i := cluster.CertInfo{
		Serial:    c.Serial,
		Role:      string(access.HolderOf(c.Role, c.Name).AtMost().Role),
		Name:      c.Name,
		Tenant:    c.Tenant,
		NodeID:    c.NodeID,
		State:     cluster.CertGood,
		Issued:    c.IssuedAt,
		NotAfter:  c.NotAfter,
		Revoked:   c.Revoked,
		Why:       c.Why,
		Line:      c.LineOf(),
		Authority: c.Authority,
	}
	switch {
	case c.Revoked:
		i.State = cluster.CertRevoked
	case c.NotAfter <= now:
		i.State = cluster.CertExpired
	case c.Authority != "" && !slices.Contains(trusted, c.Authority):
		i.State = cluster.CertRetired
	case c.Serial != newest:
		i.State = cluster.CertRenewed
	}

	return i
}

// revokeHere revokes a certificate.
func (s *Service) revokeHere(ctx context.Context, by local.Caller, args cluster.RevokeRequest) (*cluster.RevokeAnswer, error) {
	c, index, err := s.Node.Revoke(ctx, args.Serial, by.Actor)
	if err != nil {
		return nil, err
	}
	return &cluster.RevokeAnswer{
		Certificate: certInfo(c, c.Serial, trustedAuthorities(s.Node.Image()), store.TimeOf(time.Now())),
		Index:       index,
	}, nil
}

// renewHere issues a new certificate for the caller, which may be an operator or a node.
func (s *Service) renewHere(ctx context.Context, by local.Caller, args cluster.RenewRequest) (*cluster.Enrolment, error) {
	return s.Node.Renew(ctx, args.CSR, by.Actor)
}

// AskRenewal asks the leader to renew this node's certificate.
func (s *Service) AskRenewal(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error) {
	e, err := local.Call(ctx, s, leader, PeerRenew, nil, cluster.RenewRequest{CSR: csr})
	if err == nil && e == nil {
		err = store.Errorf(store.CodeInternal, "the response from node %s contains no certificate", leader.ID)
	}
	return e, err
}

// loginHere exchanges a JWT for a certificate on the leader. The caller is anonymous until then.
func (s *Service) loginHere(ctx context.Context, _ local.Caller, args cluster.LoginRequest) (*cluster.LoginAnswer, error) {
	return s.Node.Login(ctx, args)
}
