package documents

import (
	"context"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Write submits a change and waits for this node to publish it. The response reports whether the
// change was published in time.
func (s *Service) Write(ctx context.Context, by local.Caller, args mutation.Request) (*mutation.Answer, error) {
	a, err := local.OnLeader(ctx, s, by, PeerWrite, args)
	if err != nil {
		return nil, err
	}

	a.Published = !a.DryRun && s.AwaitPublished(ctx, a.Index)
	unpublished := !a.Published && !a.DryRun
	if unpublished && s.Node.Stopping() { // make the client retry on a node that can publish it
		return nil, store.Errorf(store.CodeUnknown,
			"the change was committed at index %d, but node %s is stopping and has not published it",
			a.Index, s.Node.Name())
	}
	return a, nil
}

// writeHere is the handler of PeerWrite: the part of a write that runs on the leader.
func (s *Service) writeHere(ctx context.Context, by local.Caller, args mutation.Request) (*mutation.Answer, error) {
	if err := s.CheckReplay(ctx, by.Actor, args.ID); err != nil {
		return nil, err
	}
	return s.Node.Write(ctx, &args, by.Actor)
}
