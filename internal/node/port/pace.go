package port

import (
	"crypto/tls"
	"net"
	"runtime"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
)

// A pacer keeps a crowd of mirrors from delaying Raft. When a member restarts, all its mirrors
// connect to the others at once. Go's scheduler has no priorities, so Raft's heartbeats would wait
// behind hundreds of handshakes. The pacer lets only a few of them compute at a time.
//
// The pacer also limits enrollment handshakes, because a new mirror enrolls before it connects.
type pacer struct {
	turns      chan struct{} // semaphore that limits how many handshakes compute at once
	handshakes limit.Conns   // paced handshakes have their own limit, so that they never evict other handshakes
}

func newPacer() *pacer {
	return &pacer{turns: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4)), handshakes: limit.Conns{Max: maxPacedHandshakes}}
}

// config returns the TLS configuration for one connection. *done is the function that the caller
// runs after the handshake to release its slot. If the client is a mirror or is enrolling, the
// handshake releases that slot early, and sets *done to a function that releases the pacer's slot
// instead.
func (p *pacer) config(base *tls.Config, conn *Conn, done *func()) *tls.Config {
	config := base.Clone()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, ProtocolMirror) || slices.Contains(hello.SupportedProtos, ProtocolEnrol) {
			(*done)()
			remove := p.handshakes.Add("", conn)
			*done = func() {
				conn.endTurn()
				remove()
			}
			if !p.awaitTurn(hello, conn) {
				conn.Close() // send no TLS alert, because the client would treat it as a permanent rejection
				return nil, net.ErrClosed
			}
		}

		if base.GetConfigForClient == nil {
			return nil, nil
		}
		return base.GetConfigForClient(hello)
	}
	return config
}

// awaitTurn waits until the connection may compute its handshake. The turn ends when it writes its
// response, so a client that stalls cannot keep it.
func (p *pacer) awaitTurn(hello *tls.ClientHelloInfo, conn *Conn) bool {
	select {
	case p.turns <- struct{}{}:
		conn.turn = p.turns
		return true
	case <-time.After(maxTurnWait):
	case <-hello.Context().Done():
	}
	return false
}

// Write ends the connection's turn, if it has one, and writes to the connection.
func (c *Conn) Write(b []byte) (int, error) {
	c.endTurn()
	return c.Conn.Write(b)
}

func (c *Conn) endTurn() {
	if c.turn != nil {
		<-c.turn
		c.turn = nil
	}
}
