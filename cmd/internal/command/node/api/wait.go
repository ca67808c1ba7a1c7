package api

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/rpc/confirm"
	"github.com/cpctl/cpctl/internal/rpc/server"
)

// maxWait limits one request. A waiter occupies a connection, so the limits on connections bound their number.
const maxWait = 10 * time.Second

// wait succeeds once a tenant's changes so far are in effect, including its first keys or its deletion. It is a
// route of its own, so that status 503 of a write keeps meaning that nothing has changed.
func wait(c server.HTTPCalls, r *request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), maxWait)
	defer cancel()
	rule := confirm.EveryNode
	if r.isTrue("all") {
		rule = confirm.All
	}
	answer, err := c.WaitForTenant(ctx, r.PathValue("tenant"), rule)
	if err != nil {
		return nil, err
	}
	r.responseHeader.Set("Cache-Control", "no-store")
	return writing.Document("confirmations", answer), nil
}
