package server

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// publishTimeout is how long a response waits for this node to publish a change. After that, the
// response reports the change as not yet published.
const publishTimeout = 5 * time.Second

// write submits a change and waits for this node to publish it. The response reports whether the
// change was published in time.
func (s *Server) write(ctx context.Context, by Caller, args mutation.Request) (*mutation.Answer, error) {
	a, err := onLeader(ctx, s, by, peerWrite, args)
	if err != nil {
		return nil, err
	}

	a.Published = !a.DryRun && s.published(ctx, a.Index)
	unpublished := !a.Published && !a.DryRun
	if unpublished && s.node.Stopping() { // make the client retry on a node that can publish it
		return nil, store.Errorf(store.CodeUnknown,
			"the change was committed at index %d, but node %s is stopping and has not published it",
			a.Index, s.node.Name())
	}
	return a, nil
}

// writeHere is the handler of peerWrite: the part of a write that runs on the leader.
func (s *Server) writeHere(ctx context.Context, by Caller, args mutation.Request) (*mutation.Answer, error) {
	if err := s.checkReplay(ctx, by.Actor, args.ID); err != nil {
		return nil, err
	}
	return s.node.Write(ctx, &args, by.Actor)
}

// published waits up to publishTimeout for this node to publish an index, and reports whether it did.
func (s *Server) published(ctx context.Context, index uint64) bool {
	wait := publishTimeout
	if at, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(at)*3/4) // leave time for the response
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return s.node.WaitApplied(ctx, index) == nil && s.node.WaitPublished(ctx, index) == nil
}
