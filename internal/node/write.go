package node

import (
	"context"
	"io"

	"github.com/cpctl/cpctl/internal/node/restore"
	"github.com/cpctl/cpctl/internal/node/write"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
)

// Write authorizes and executes a request from an authenticated actor. It returns once the change
// is committed and applied on this node. Followers return [ErrNotLeader].
//
// Errors are of type [*store.Error]: a rejection, "unavailable" if nothing was proposed, or
// "unknown_outcome", after which the caller must resend the same request.
//
// If req has no ID, Write fills in req.ID and req.Seed. Sending it again then counts as a retry, so use
// a new Request for each change. A caller that sets the ID also sets the seed, to 32 random bytes.
func (n *Node) Write(ctx context.Context, req *mutation.Request, by access.Actor) (*mutation.Answer, error) {
	if req.ID == "" {
		write.Identify(req)
		defer func() { req.Again = true }()
	}
	return n.writer.Write(ctx, req, by)
}

// Apply changes the state to match the manifests, atomically and at a single revision. It runs only
// on the leader.
func (n *Node) Apply(
	ctx context.Context,
	req *cluster.ApplyRequest,
	wanted []plan.Wanted,
	by access.Actor,
) (*cluster.Applied, error) {
	return n.manifests.Apply(ctx, req, wanted, by)
}

// RestoreRequest holds the options of a restore. The archive is passed separately.
type RestoreRequest = restore.Request

// Restore atomically replaces tenants/ and keys/ with the contents of an archive, and leaves system/
// unchanged. It runs only on the leader.
func (n *Node) Restore(
	ctx context.Context,
	archive io.Reader,
	req restore.Request,
	by access.Actor,
) (*cluster.RestoreResult, error) {
	return n.restorer.Restore(ctx, archive, req, by)
}
