package server

import (
	"context"
	"errors"
	"net/rpc"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxCall caps the duration of a call, regardless of the timeout that the caller requests.
const maxCall = 10 * time.Minute

// Caller identifies who is making a call.
type Caller struct {
	access.Actor              // the identity whose permissions apply
	Forwarded    bool         // another node has authenticated the actor, forwarded the call, and will record it
	Conn         *wire.Caller // the other end of the connection: the actor, or the node that forwards the call
}

// A Handler implements a call with arguments A and result R.
type Handler[A, R any] func(s *Server, ctx context.Context, by Caller, args A) (R, error)

// Call is an entry in [Calls].
type Call interface {
	// Messages returns an empty *wire.Call and *wire.Reply of the right types.
	Messages() (call, reply any)
	// Serve executes a decoded call and fills in the reply.
	Serve(s *Server, call, reply any)
	// OnlyReads reports whether the call changes nothing and reveals no secret.
	OnlyReads() bool
}

// row is a Call with a handler.
type row[A, R any] struct {
	name   string // on the wire
	may    right
	handle Handler[A, R]
	record func(*A) audit.Event // describes the call in the audit log; nil if it only reads
}

func (c *row[A, R]) Messages() (call, reply any) { return new(wire.Call[A]), new(wire.Reply[R]) }
func (c *row[A, R]) OnlyReads() bool             { return c.record == nil }

// commitNotifier is a [Node] that can send its commit index to a follower on demand.
type commitNotifier interface {
	NotifyCommit(nodeID string)
}

// Serve executes the call with the caller's timeout.
func (c *row[A, R]) Serve(s *Server, arrived, answer any) {
	call, reply := arrived.(*wire.Call[A]), answer.(*wire.Reply[R])
	// Cancel the work when the caller disconnects, so that it cannot race with the caller's retry of
	// the same request ID.
	limit := maxCall
	if call.TimeoutMS > 0 {
		limit = min(limit, time.Duration(call.TimeoutMS)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(call.Caller().Gone, limit)
	defer cancel()

	v, err := c.do(ctx, s, Caller{Actor: call.By(), Forwarded: call.PassedOn(), Conn: call.Caller()}, call.Args)
	if n, ok := s.node.(commitNotifier); ok && call.Caller().NodeID != "" {
		// After a forwarded write or a read index, the calling node waits until it has applied the index.
		n.NotifyCommit(call.Caller().NodeID)
	}
	if err != nil {
		reply.Stamp = s.stamp(nil)
		reply.Err, reply.Gone = wire.Refusal(err)
		return
	}
	reply.Stamp = s.stamp(v)
	reply.Value = v
}

// Do executes the named call for a caller that was authenticated elsewhere, such as over HTTP. It
// panics if A and R are not the call's argument and result types.
func Do[A, R any](ctx context.Context, s *Server, by Caller, name string, args A) (R, error) {
	return Calls[name].(*row[A, R]).do(ctx, s, by, args)
}

// do authorizes the caller, executes the call, and records it in the audit log.
func (c *row[A, R]) do(ctx context.Context, s *Server, by Caller, args A) (v R, err error) {
	if s.observe != nil {
		defer func(began time.Time) {
			code := "ok"
			if err != nil {
				code = string(wire.ErrorOf(err).Code)
			}
			s.observe(c.name, code, time.Since(began))
		}(time.Now())
	}
	if err := ctx.Err(); err != nil { // the caller has already given up
		return v, err
	}

	e := newEvent(s, c.record, by, &args)
	v, err = recordCall(ctx, s, e, func(ctx context.Context) (v R, err error) {
		if err := s.checkNotDiverged(c.name); err != nil {
			return v, err
		}
		if c.may != nil {
			if err := c.may(ctx, s, by.Actor); err != nil {
				return v, err
			}
		}
		return c.handle(s, ctx, by, args)
	})
	if e == nil && !by.Forwarded && errors.Is(err, store.ErrDenied) {
		s.recordRefusal(by.Actor, "read", c.name, err)
	}
	return v, err
}

// signal is a call with an empty response. Unlike other responses, it does not identify the node or
// its log index.
type signal[A any] func(by *wire.Caller, args A)

func (signal[A]) Messages() (call, reply any) { return new(wire.Call[A]), new(wire.Reply[struct{}]) }
func (signal[A]) OnlyReads() bool             { return true }

func (do signal[A]) Serve(_ *Server, arrived, _ any) {
	call := arrived.(*wire.Call[A])
	do(call.Caller(), call.Args)
}

// serveCalls serves the calls to a service on one connection, concurrently. It is compatible with
// net/rpc, including the error messages.
func (s *Server) serveCalls(codec rpc.ServerCodec, service string) {
	defer codec.Close()
	var running sync.WaitGroup
	defer running.Wait()

	// A new goroutine has to grow its stack several times during a write, so the connection keeps
	// one goroutine for its calls. Further goroutines start only while that one is busy.
	worker := make(chan func())
	defer close(worker)
	running.Go(func() {
		for serve := range worker {
			serve()
		}
	})

	for {
		var r rpc.Request
		if codec.ReadRequestHeader(&r) != nil {
			return
		}

		var call, reply any
		c, err := find(service, r.ServiceMethod)
		if err == nil {
			call, reply = c.Messages()
		}
		if unread := codec.ReadRequestBody(call); err == nil {
			err = unread
		}
		if err != nil {
			codec.WriteResponse(&rpc.Response{Seq: r.Seq, Error: err.Error()}, struct{}{})
			continue
		}
		serve := func() {
			c.Serve(s, call, reply)
			codec.WriteResponse(&rpc.Response{Seq: r.Seq}, reply)
		}
		select {
		case worker <- serve:
		default:
			running.Go(serve)
		}
	}
}

// find looks up a call by its full method name, which must belong to service.
func find(service, name string) (Call, error) {
	if !strings.HasPrefix(name, service+".") {
		return nil, errors.New("rpc: can't find service " + name)
	}
	c := Calls[name]
	if c == nil {
		return nil, errors.New(errtext.UnknownMethod + name)
	}
	return c, nil
}

// stateAnswer is a response that knows the index of the state it was read from.
type stateAnswer interface{ ShownAt() uint64 }

// stamp returns the metadata sent with a response: the responding node and how current its state
// is.
func (s *Server) stamp(answer any) wire.Stamp {
	st := wire.Stamp{Node: s.node.Name(), Index: s.node.Image().Index, AgeMS: s.age()}
	if of, ok := answer.(stateAnswer); ok {
		st.Index = of.ShownAt()
	}
	return st
}

// age returns the milliseconds since this node's last contact with a leader, or -1 if it has had none.
func (s *Server) age() int64 {
	d := s.node.SinceContact()
	if d < 0 {
		return -1
	}
	return d.Milliseconds()
}

// authorize checks a permission for a call that this node serves locally, with or without a leader.
// A node that has just started may not know yet that the caller's certificate was revoked, so
// authorize first catches up with the leader, if there is one.
func (s *Server) authorize(ctx context.Context, by access.Actor, do access.Action) error {
	return s.authorizeIn(ctx, by, do, "")
}

// authorizeIn is like authorize for a permission within one tenant.
func (s *Server) authorizeIn(ctx context.Context, by access.Actor, do access.Action, tenant string) error {
	if by.Serial != "" {
		if why := s.node.Sound(); why != nil { // a diverged state may lack the revocation
			return &wire.Goodbye{Err: why, Unsound: true}
		}

		within, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		if index, err := s.readIndex(within); err == nil {
			if err := s.node.WaitApplied(within, index); err != nil {
				return err // this node is behind the leader
			}
			if err := s.node.Good(by); err != nil {
				return err
			}
		}
	}

	return access.Check(by, do, tenant)
}
