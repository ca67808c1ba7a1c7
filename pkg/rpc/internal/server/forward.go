package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// streamDialer opens a stream to the leader.
type streamDialer func(ctx context.Context) (net.Conn, error)

// forwardArchive forwards an archive to the leader and returns the leader's response.
func forwardArchive(ctx context.Context, dial streamDialer, archive io.Reader, req wire.StreamRequest,
	by access.Actor) (*cluster.RestoreAnswer, error) {
	return forwardStream(ctx, dial, "archive", req, by, func(conn net.Conn) (answer *cluster.RestoreAnswer, sent bool, err error) {
		sent, err = wire.SendArchive(wire.DeadlineConn{Conn: conn}, archive, req.Restore.WithoutKeys)
		if err != nil {
			return nil, sent, err
		}

		var reply wire.StreamReply
		if err := wire.ReadStreamReply(ctx, conn, &reply); err != nil {
			return nil, true, err
		}
		return reply.Restored, true, reply.Failure()
	})
}

// forwardManifests forwards manifests to the leader and returns the leader's response.
func forwardManifests(ctx context.Context, dial streamDialer, wanted []plan.Wanted, req wire.StreamRequest,
	by access.Actor) (*cluster.Applied, error) {
	return forwardStream(ctx, dial, "manifests", req, by, func(conn net.Conn) (applied *cluster.Applied, sent bool, err error) {
		sent, err = wire.SendManifests(wire.DeadlineConn{Conn: conn}, req.Apply, wanted)
		if err == nil {
			applied, err = wire.ReadApplied(ctx, conn)
		}
		return applied, sent, err
	})
}

// forwardStream sends req to the leader on behalf of an actor, and then calls transfer to send the
// payload. transfer returns the leader's response and whether the leader may have received the
// whole payload. A [*store.Error] from transfer is a rejection by the leader.
func forwardStream[R any](ctx context.Context, dial streamDialer, payload string, req wire.StreamRequest, by access.Actor,
	transfer func(net.Conn) (answer R, sent bool, err error)) (answer R, err error) {
	fail := func(code store.Code, err error) (R, error) {
		return answer, store.Errorf(code, "cannot forward the %s to the leader: %v", payload, err)
	}
	conn, err := dial(ctx)
	if err != nil {
		return fail(store.CodeUnavailable, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	req.From = &by
	req.TimeoutMS = wire.ServerTime(ctx, wire.StreamAnswerTime)
	if err := wire.WriteJSON(wire.DeadlineConn{Conn: conn}, req); err != nil {
		return fail(store.CodeUnavailable, err)
	}
	answer, sent, err := transfer(conn)
	switch {
	case err == nil, errors.As(err, new(*store.Error)):
		return answer, err
	case sent:
		return fail(store.CodeUnknown, err)
	}
	return fail(store.CodeUnavailable, err) // the leader did not receive the whole payload
}

// While a node waits for the leader's response, it polls whether that member is still the leader.
// It gives up after maxLostChecks consecutive failed checks, which leaves a leader that steps down
// enough time to respond.
const (
	leaderCheckInterval = 100 * time.Millisecond
	maxLostChecks       = 5
)

// errDeposed is the cancellation cause of the context that [whileLeading] returns.
var errDeposed = errors.New("it is no longer the leader")

// whileLeading returns a context that is canceled when this node learns that m is no longer the
// leader. This lets a call to a partitioned or hung leader fail early and be retried on its
// successor. The leader function returns the current leader as far as this node knows.
func whileLeading(ctx context.Context, m cluster.Member, leader func() (cluster.Member, bool)) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	late := time.AfterFunc(leaderCheckInterval, func() {
		tick := time.NewTicker(leaderCheckInterval)
		defer tick.Stop()
		for lost := 0; ; {
			if now, known := leader(); known && now.ID == m.ID {
				lost = 0
			} else if lost++; lost > maxLostChecks {
				cancel(errDeposed)
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() { late.Stop(); cancel(nil) }
}

// mentionOldLeader adds an upgrade hint to a CodeInvalid error from a leader that runs an old
// version, because the request may use a field that the leader does not know. The last argument is
// the leader's latest progress report, in which version 0.1.0 leaves the cluster level at 0.
func mentionOldLeader(err error, report cluster.Progress) error {
	var refusal *store.Error
	if !errors.Is(err, store.ErrInvalid) || !errors.As(err, &refusal) {
		return err
	}
	hasUnknownField := slices.ContainsFunc(refusal.Fields, func(f store.Field) bool {
		return strings.HasPrefix(f.Message, errtext.UnknownField)
	})
	mayLackField := hasUnknownField && max(report.Level, report.KnownLevel) < mutation.Level
	if report.Level != 0 && !mayLackField {
		return err
	}
	advice := fmt.Sprintf("the leader, node %s, runs an older version that may not support every field of this request: upgrade it first",
		report.Name)
	return refusal.WithHint("%s", strings.TrimPrefix(refusal.Hint+"\n"+advice, "\n"))
}
