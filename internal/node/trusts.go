package node

import (
	"context"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// CreateTrust records a new trust. It runs only on the leader.
func (n *Node) CreateTrust(ctx context.Context, t mutation.Trust, by access.Actor) (*cluster.ChangedTrust, error) {
	return n.trusts.Create(ctx, t, by)
}

// DeleteTrust deletes a trust, which revokes its certificates. It runs only on the leader.
func (n *Node) DeleteTrust(ctx context.Context, ref cluster.TrustRef, by access.Actor) (*cluster.ChangedTrust, error) {
	return n.trusts.Delete(ctx, ref, by)
}

// TestTrust reports whether a trust would accept a JWT. It runs only on the leader.
func (n *Node) TestTrust(
	ctx context.Context,
	req cluster.TrustTestRequest,
	by access.Actor,
) (*cluster.TrustTest, error) {
	return n.trusts.Test(ctx, req, by)
}

// Login exchanges a JWT for a certificate. It runs only on the leader. The Fields of an error name
// the check that failed; they are for the audit log and must not be sent to the caller.
func (n *Node) Login(ctx context.Context, req cluster.LoginRequest, _ access.Actor) (*cluster.LoginAnswer, error) {
	return n.trusts.Login(ctx, req)
}
