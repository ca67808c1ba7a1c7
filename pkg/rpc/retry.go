package rpc

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/rpc/internal/server"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// callRetrying makes a call that may be repeated after any error. If it changes
// something, its outcome is unknown when the time is over and the answer to an attempt
// is missing.
func callRetrying[A, R any](ctx context.Context, c *Client, method string, args A) (R, error) {
	return callRetryingWith[A, R](ctx, c, method, func() A { return args })
}

// errEarlier is the answer of a server that does not know a call.
var errEarlier = store.Errorf(store.CodeUnavailable, "the node runs an earlier version, which does not know this command").
	WithHint("ask another one with --server, or upgrade it")

// callRetryingWith is callRetrying with new arguments for each attempt.
func callRetryingWith[A, R any](ctx context.Context, c *Client, method string, args func() A) (R, error) {
	unknown := false
	var told *store.Error // answer of a server that the outcome is unknown or not complete
	final := func(last *store.Error) *store.Error {
		if !unknown {
			return last
		}

		e := store.Errorf(store.CodeUnknown, "it is not known whether this was done: it was sent, and no answer came")
		next := "the same command again does the rest"
		if method == "Cluster.CreateToken" {
			next = "run it again; a token that was lost shows in cpctl token list, and can be revoked"
		}
		said := last.Hint
		if !errors.Is(last, store.ErrUnavailable) { // the request was sent, and later attempts were refused
			said += "\n" + last.Message
		}
		if told != nil {
			e = told
			if !errtext.StatesOutcome(told.Message) {
				e = store.Errorf(store.CodeUnknown, "it is not known whether this was done: %s", told.Message)
			}
			if strings.Contains(said, told.Message) { // do not repeat the message
				said = told.Hint
			}
		}

		return e.WithHint("%s", strings.TrimLeft(said+"\n"+next, "\n"))
	}
	return retry(ctx, c, func(ctx context.Context, conn *wire.Conn) (R, error) {
		r, err := wire.Do[A, R](ctx, conn, method, nil, args())
		if wire.IsUnknownMethod(err, method) {
			err = errEarlier
		}
		return r, err
	}, func(err error) (bool, error) {
		if err == error(errEarlier) {
			return c.hasOthers(), err
		}
		lost := errors.Is(err, wire.ErrBroken) || errors.Is(err, store.ErrUnknown)
		if errors.Is(err, store.ErrUnknown) {
			told = wire.ErrorOf(err)
		}
		unknown = unknown || lost && !server.OnlyReads(method) && method != "Cluster.Check" // which reports the faults, repaired or not
		switch {
		case lost, errors.Is(err, store.ErrUnavailable):
			return true, err
		case unknown && !decidesRequest(err):
			return c.hasOthers(), final(wire.ErrorOf(err)) // another server may know the outcome
		}

		return false, err
	}, final)
}

// callOnce makes a call to the first server that can be reached.
func callOnce[A, R any](ctx context.Context, c *Client, method string, args A) (R, error) {
	began, said := time.Now(), map[string]string{}
	var zero R
	for asked := 0; asked == 0 || asked < len(c.allServers()); asked++ {
		conn, server, err := c.connection(ctx)
		if err == nil {
			var v R
			v, err = wire.Do[A, R](ctx, conn, method, nil, args)
			if err == nil {
				return v, nil
			}
			if refusal := c.recordAttempt(server, conn.Raw, err); refusal == nil && !errors.Is(err, wire.ErrBroken) {
				return v, err
			}
			c.nextServer(conn, true)
		} else if errors.Is(err, store.ErrInvalid) {
			return zero, err
		} else {
			c.recordAttempt(server, nil, err)
		}
		said[server] = wire.Reason(err)
	}

	if refusal := c.finalRefusal(); refusal != nil {
		return zero, refusal
	}
	return zero, c.timedOut(said, time.Since(began))
}

// retry makes attempts until one succeeds, fails for good, or the context ends. again
// reports whether an error is worth another attempt, and returns the error for the
// caller if not. final returns the error for the caller if the time is over or every
// attempt would be refused.
func retry[R any](ctx context.Context, c *Client, attempt func(context.Context, *wire.Conn) (R, error),
	again func(error) (bool, error), final func(*store.Error) *store.Error) (R, error) {
	began, pause := time.Now(), firstPause
	said := map[string]string{} // server -> reason of its last failure
	var zero R
	for {
		attempted := time.Now()
		conn, server, err := c.connection(ctx)
		if err == nil {
			var v R
			v, err = attempt(ctx, conn)
			if err == nil {
				return v, nil
			}

			refusal := c.recordAttempt(server, conn.Raw, err)
			if refusal == nil { // after a refusal nothing was done, and another attempt is safe
				more, err2 := again(err)
				if !more {
					return zero, err2
				}
			}
			c.nextServer(conn, refusal != nil || errors.Is(err, wire.ErrBroken))
		} else if errors.Is(err, store.ErrInvalid) {
			return zero, err // later attempts would fail too
		} else {
			c.recordAttempt(server, nil, err)
		}

		if refusal := c.finalRefusal(); refusal != nil {
			return zero, final(refusal)
		}
		if !timeIsUp(ctx) || said[server] == "" {
			said[server] = wire.Reason(err)
		}
		c.opts.Log.Debug("not done yet", "server", server, "error", err)
		if !timeIsUp(ctx) {
			c.reportWait(began, server, said[server], conn != nil)
		}
		if !waitRetry(ctx, &pause, time.Since(attempted)) {
			return zero, final(c.timedOut(said, time.Since(began)))
		}
	}
}

// timeIsUp reports whether the time of a call is over. The error of an attempt that was
// cut off by that is less useful than the one before it. A dial may notice the deadline
// before the context does.
func timeIsUp(ctx context.Context) bool {
	at, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(at)
}

// waitRetry waits before the next attempt and reports whether there may be one. There
// is none if its answer would probably come too late, judged by the duration of the
// last one: an attempt that is cut off would make a known outcome unknown.
func waitRetry(ctx context.Context, pause *time.Duration, took time.Duration) bool {
	if at, ok := ctx.Deadline(); ok && time.Until(at) <= *pause+min(max(2*took, maxPause/2), maxPause) {
		<-ctx.Done()
		return false
	}

	select {
	case <-ctx.Done():
		return false
	case <-time.After(*pause):
	}

	*pause = min(*pause*2, maxPause)
	return true
}

// connection returns the connection in use, or connects to the next server. It also
// returns the name of the server for messages.
func (c *Client) connection(ctx context.Context) (*wire.Conn, string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.conn != nil {
		return c.conn, c.servers[c.current].String(), nil
	}

	to := c.currentLocked(ctx)
	server := to.String()
	within, cancel := context.WithTimeout(ctx, c.dialPatience())
	defer cancel()
	conn, err := c.dial(within, to, wire.ProtocolRPC)
	if err != nil {
		c.current++
		return nil, server, err
	}

	c.opts.Log.Debug("connected", "server", server)
	c.conn = wire.NewConn(conn, nil, logAnswers(c.opts.Log, server))
	return c.conn, server, nil
}

// dialPatience returns how long one attempt to connect may take. With several servers
// it is short in the first round, and longer in each further one, for slow links.
func (c *Client) dialPatience() time.Duration {
	if len(c.servers) == 1 {
		return dialTimeout
	}
	return min(firstDialTimeout<<min(c.round, 8), dialTimeout)
}

// nextServer switches to the next server, and closes a broken connection.
func (c *Client) nextServer(conn *wire.Conn, broken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == conn && (broken || len(c.servers) > 1) {
		c.closeConn()
		c.current++
	}
}

// dropConn closes a connection that the server has refused, and stays at the server.
// Further calls over it would not be read, and their outcome would be unknown.
func (c *Client) dropConn(conn *wire.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == conn {
		c.closeConn()
	}
}

// errNoLeader is wrapped by the error of a call that reached servers but no leader.
var errNoLeader = errors.New("no leader")

// timedOut returns the error for a call whose time was over before a server carried it
// out.
func (c *Client) timedOut(said map[string]string, after time.Duration) *store.Error {
	servers := strings.Join(c.opts.Servers, ", ")
	var lines, reasons []string
	reached := ""
	for _, s := range c.allServers() {
		why := said[s.String()]
		if why == "" {
			continue
		}
		lines = append(lines, s.String()+" "+why)
		reasons = append(reasons, why)
		if !isConnectError(why) {
			reached = s.address
		}
	}

	if len(lines) == 0 { // the addresses have changed since the last answer
		for _, s := range slices.Sorted(maps.Keys(said)) {
			lines = append(lines, s+" "+said[s])
			reasons = append(reasons, said[s])
		}
	}
	took := ""
	if d := after.Round(100 * time.Millisecond); d > 0 {
		took = " after " + d.String()
	}
	if reached == "" && slices.Contains(reasons, wire.NoAnswer) {
		return store.Errorf(store.CodeUnavailable, "no answer from %s%s", servers, took).
			WithHint("%s\nit is connected and silent: its process stands still, or the network is cut; ask another member with --server", strings.Join(lines, "; "))
	}
	if reached == "" {
		return store.Errorf(store.CodeUnavailable, "cannot connect to %s%s", servers, took).
			WithHint("%s\n%s", strings.Join(lines, "; "), c.unreachableHint())
	}

	e := store.Errorf(store.CodeUnavailable, "not done by %s%s", servers, took) // the lines have the reasons
	if slices.ContainsFunc(lines, errtext.IsAboutLeadership) {
		e = store.Errorf(store.CodeUnavailable, "%w among %s%s", errNoLeader, servers, took)
	}
	e.Hint = strings.Join(lines, "; ") + "\nsee: cpctl cluster status --server " + store.ShellWord(reached)
	all := strings.Join(lines, "\n")
	switch {
	case !errtext.IsNoLeader(all):
	case errtext.IsTooLittleSpace(all):
		e.Hint += "\nfree some space there, so that the voters can elect a leader"
	default:
		e.Hint += "\nif a majority of the voters is lost for good: cpctl recover plan --help"
	}
	return e
}

// isConnectError reports whether a reason is that the server could not be reached.
func isConnectError(why string) bool {
	return slices.Contains([]string{wire.NoAnswer, errSelf.Error(), "connection refused", "no such file or directory", "permission denied", "i/o timeout", "no route to host", "network is unreachable", "host is unreachable", "no such host"}, why)
}
