package api

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxWait limits one request. A waiter occupies a connection, so the limits on connections bound their number.
const maxWait = 10 * time.Second

// wait succeeds once a tenant's changes so far are in effect, including its first keys or its deletion. It is a
// route of its own, so that status 503 of a write keeps meaning that nothing has changed.
func wait(c server.HTTPCalls, r *request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), maxWait)
	defer cancel()
	slug := r.PathValue("tenant")
	_, err := c.Get(ctx, cluster.GetRequest{Kind: kinds.Tenant, Tenant: slug, Name: slug}) // the wait would report a denial as 503
	deleted := errors.Is(err, store.ErrNotFound)
	if err != nil && !deleted {
		return nil, err
	}

	answer, err := writing.AwaitTenant(ctx, confirmer{c}, slug, deleted, r.isTrue("all"))
	if err != nil {
		return nil, err
	}
	r.responseHeader.Set("Cache-Control", "no-store")
	return writing.Document("confirmations", answer), nil
}

// confirmer implements [writing.Confirmer].
type confirmer struct{ server.HTTPCalls }

func (c confirmer) State(ctx context.Context, req cluster.StateRequest) (*cluster.StateAnswer, error) {
	items, info, err := c.HTTPCalls.State(ctx, req)
	if err != nil {
		return nil, err
	}
	answer := &cluster.StateAnswer{ReadInfo: info}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		answer.Items = append(answer.Items, item)
	}
	return answer, nil
}
