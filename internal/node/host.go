package node

import (
	"context"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// host adapts a Node to the interfaces of its components. The rest of cpctl cannot call these methods.
type host struct{ *Node }

var _ core.Node = host{}

// Image returns this node's state, or an empty state if it has not been loaded yet.
func (h host) Image() *store.Image {
	if h.fsm == nil {
		return store.NewImage()
	}
	return h.fsm.Image()
}

func (h host) Lead(ctx context.Context) (over <-chan struct{}, err error) {
	l, err := h.awaitLeaderTerm(ctx)
	if err != nil {
		return nil, err
	}
	return l.over, nil
}

func (h host) ConfirmLeadership(ctx context.Context) error { return h.confirmLeadership(ctx) }

func (h host) Authorize(by access.Actor, do access.Action, tenant string) error {
	return h.authorize(by, do, tenant)
}

func (h host) Propose(ctx context.Context, build func(store.Time) (*mutation.Command, error)) propose.Outcome {
	return h.Writer.Propose(ctx, h.proposer, build)
}

func (h host) ProposeOwn(
	ctx context.Context,
	id, actor string,
	changes ...mutation.Mutation,
) (applier.Result, uint64, error) {
	return h.proposeSystemCommand(ctx, id, actor, changes...)
}

func (h host) Now() store.Time { return h.proposer.Now() }

func (h host) Go(run func(context.Context)) { h.done.Go(func() { run(h.alive) }) }

func (h host) Fail(err error) { h.fail(err) }
