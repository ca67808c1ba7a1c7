package wire

import (
	"context"
	"errors"
	"net/rpc"
	"sync/atomic"

	"github.com/cpctl/cpctl/pkg/access"
)

// The server cancels a call when its caller gives up. An operator signals this by closing the
// connection. A node forwards the calls of many operators over one connection, so it cancels
// individual calls instead.

// CancelMethod cancels another call on the same connection, identified by its sequence number.
const CancelMethod = "Peer.Cancel"

// request is an outgoing call.
type request struct {
	body  any
	state atomic.Uint64 // notSent, cancelled, or firstSent plus the sequence number
}

const (
	notSent = iota
	cancelled
	firstSent
)

// sendAs records the call's sequence number. It returns an error if the call was already canceled.
func (r *request) sendAs(seq uint64) error {
	if !r.state.CompareAndSwap(notSent, seq+firstSent) {
		return errors.New("call canceled")
	}
	return nil
}

// cancel asks the server to cancel a call.
func (c *Conn) cancel(service string, r *request) {
	if r.state.CompareAndSwap(notSent, cancelled) || service != "Peer" {
		return
	}
	go c.Go(CancelMethod, &Call[uint64]{Args: r.state.Load() - firstSent}, nil, make(chan *rpc.Call, 1))
}

// callerOf returns the Caller for the call with the given sequence number. Each call from a node
// gets its own context, so that it can be canceled individually.
func (c *Codec) callerOf(seq uint64) *Caller {
	if c.caller.By.Role != access.Node {
		return c.caller
	}

	one := *c.caller
	gone, leave := context.WithCancel(c.caller.Gone)
	one.Gone = gone
	one.Cancel = c.leave
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaving[seq] = leave
	return &one
}

// leave cancels a call's context and stops tracking the call.
func (c *Codec) leave(seq uint64) {
	c.mu.Lock()
	leave := c.leaving[seq]
	delete(c.leaving, seq)
	c.mu.Unlock()
	if leave != nil {
		leave()
	}
}
