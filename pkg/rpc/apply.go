package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// Apply sends manifests and waits until they are applied. With args.DryRun it only returns the
// planned changes. A request ID takes effect at most once, so Apply retries after temporary errors.
func (c *Client) Apply(ctx context.Context, wanted []plan.Wanted, args cluster.ApplyRequest) (_ *cluster.Applied, err error) {
	defer matchContext(ctx, &err)
	createdAt, noTime := ensureRequestID(&args.RequestID)
	args.NoTime = noTime
	pause := firstPause
	unknown := false  // an attempt may have taken effect
	var lastErr error // the last error that a server returned
	for {
		args.AgeUS = max(time.Since(createdAt).Microseconds(), 0)
		began := time.Now()
		applied, err := c.sendManifests(ctx, wanted, args)
		if err == nil {
			return applied, nil
		}

		lost := errors.Is(err, wire.ErrBroken) || errors.Is(err, store.ErrUnknown)
		unknown = unknown || (lost && !args.DryRun)
		keepEarlier := lastErr != nil && deadlinePassed(ctx) // it is more useful than a timeout
		if !errors.Is(err, wire.ErrBroken) && !keepEarlier {
			lastErr = err
		}
		stillUnknown := unknown && !isFinalDecision(err)
		retryable := lost || errors.Is(err, store.ErrUnavailable) || stillUnknown
		worthTrying := unknown || hasTimeForAttempt(ctx, time.Since(began))
		if retryable && worthTrying && waitRetry(ctx, &pause, 0) {
			args.Again = true
			continue
		}

		switch {
		case unknown && retryable:
			return nil, store.Errorf(store.CodeUnknown,
				"it is not known whether the manifests were applied (request ID %s): %v", args.RequestID, err).
				WithHint("run the same command again; changes that were already applied are not repeated")
		case lastErr != nil && retryable:
			err = lastErr
		}
		err = convertReadError(err)    // a lost response reaches this point only in a dry run
		if retryable && !worthTrying { // the deadline is too close for another attempt
			err = withCause(err, context.DeadlineExceeded)
		}
		return nil, suggestStatus(err)
	}
}

// sendManifests makes one attempt to apply the manifests.
func (c *Client) sendManifests(ctx context.Context, wanted []plan.Wanted, args cluster.ApplyRequest) (*cluster.Applied, error) {
	var objects []plan.Object
	reply, err := c.stream(ctx, wire.ApplyStream(&args), func(conn net.Conn) (err error) {
		sent, err := wire.SendManifests(wire.DeadlineConn{Conn: conn}, &args, wanted)
		switch {
		case err != nil && sent:
			return errors.Join(wire.ErrBroken, err)
		case err != nil:
			return fmt.Errorf("send the manifests: %w", err)
		}

		objects, err = wire.ReadObjects(ctx, conn)
		if err != nil {
			return errors.Join(wire.ErrBroken, err)
		}
		if args.Planned != nil {
			args.Planned(objects)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	reply.Applied.Objects = objects
	return reply.Applied, nil
}
