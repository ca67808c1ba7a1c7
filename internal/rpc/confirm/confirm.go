// Package confirm waits until a change is in effect on the nodes, mirrors and gates. The flag --wait, the HTTP API and
// the Go client all use it, so that they agree on when a wait has succeeded.
//
// A node only counts the servers that have a change. Its caller repeats the request, and a [Rule] decides whether
// the counts suffice. A wait therefore survives the loss of the node that it began with. Start reading at [Tenant].
package confirm

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// waitRound is how long one request waits. The server responds as soon as everything has confirmed.
	waitRound = time.Second

	// minWaitRound paces requests that return early without success, such as when a node's disk is full.
	minWaitRound = 100 * time.Millisecond

	// lastWaitRound is the least time for which a request is repeated. With less, the members could
	// not respond, and the error would blame them.
	lastWaitRound = 250 * time.Millisecond

	// MaxTenants limits the tenants named in a request. A larger change waits for all mirrors.
	MaxTenants = 1000
)

// Cluster is the part of a cluster that a wait needs.
type Cluster interface {
	Confirmations(context.Context, cluster.WaitRequest) (*cluster.WaitAnswer, error)
	State(context.Context, cluster.StateRequest) (*cluster.StateAnswer, error)
}

// Tenant waits until all changes to a tenant so far are in effect, or until ctx is done. That includes the first
// keys that the cluster generates. If the tenant does not exist, it waits for its deletion.
func Tenant(ctx context.Context, c Cluster, slug string, rule Rule) (*cluster.WaitAnswer, error) {
	slugs := []string{slug}
	keys, err := ReadKeyStatus(ctx, c, slugs)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	// The keys come first, so that one round of confirmations covers both them and the tenant.
	if _, err := awaitKeys(ctx, c, keys.automatic); err != nil {
		return nil, err
	}
	return Change(ctx, c, cluster.WaitRequest{Tenants: slugs}, rule)
}

// Change repeats req until the response satisfies the rule, or until ctx is done. It returns the latest response,
// if there is one, even with an error.
func Change(ctx context.Context, c Cluster, req cluster.WaitRequest, rule Rule) (latest *cluster.WaitAnswer, err error) {
	began := time.Now()
	req.SeparateGates = true
	for {
		req.WaitMS, req.ElapsedMS = waitRound.Milliseconds(), time.Since(began).Milliseconds()
		if deadline, ok := ctx.Deadline(); ok {
			left := time.Until(deadline)
			if latest != nil && left < lastWaitRound {
				return latest, rule.Check(latest)
			}
			req.WaitMS = min(req.WaitMS, left.Milliseconds()/2)
		}
		next := time.After(minWaitRound)

		answer, err := c.Confirmations(ctx, req)
		cutShort := errors.Is(err, store.ErrUnavailable) || ctx.Err() != nil
		switch {
		case err != nil && latest != nil && cutShort:
			return latest, rule.Check(latest)
		case err != nil:
			return latest, store.Errorf(store.CodeUnavailable, "the change was applied, but could not be confirmed: %v", err).
				WithHint("see: cpctl cluster status")
		}

		latest, req.Index = answer, answer.Index
		if err = rule.Check(latest); err == nil {
			return latest, nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return latest, err
		}
	}
}
