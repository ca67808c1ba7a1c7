package transport_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/transport"
)

// watchedCalls is the transport as Raft sees it. It passes votes and requests to the checker, and may
// delay snapshots.
type watchedCalls struct {
	*transport.Transport
	p        *process
	received chan raft.RPC
}

func newWatchedCalls(p *process, calls *transport.Transport) watchedCalls {
	w := watchedCalls{calls, p, make(chan raft.RPC)}
	go w.receive()
	return w
}

func (w watchedCalls) Consumer() <-chan raft.RPC { return w.received }

// receive checks requests at the receiver, which also sees those that the sender's transport has added.
func (w watchedCalls) receive() {
	for {
		var call raft.RPC
		select {
		case call = <-w.Transport.Consumer():
		case <-w.p.alive.Done():
			return
		}
		if request, ok := call.Command.(*raft.AppendEntriesRequest); ok {
			w.p.s.receives(request)
		}
		select {
		case w.received <- call:
		case <-w.p.alive.Done():
			return
		}
	}
}

func (w watchedCalls) RequestVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	p := w.p
	p.s.requestsVotes(p.server.Address, args.Term)
	err := w.Transport.RequestVote(id, at, args, resp)
	if err == nil && resp.Granted {
		p.s.note("vote of %s for %s in term %d", id, p.name, args.Term)
		p.s.votes(id, p.server.ID, args.Term)
	}
	return err
}

func (w watchedCalls) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := w.Transport.AppendEntries(id, at, args, resp); err != nil {
		return err
	}
	if len(args.Entries) > 0 || !resp.Success {
		w.p.s.note("send %s to %s in term %d: %d after %d (term %d), commit %d: %t",
			w.p.name, id, args.Term, len(args.Entries), args.PrevLogEntry, args.PrevLogTerm, args.LeaderCommitIndex, resp.Success)
	}
	return nil
}

func (w watchedCalls) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	p := w.p
	send := func(install func() error) error {
		err := install()
		p.s.note("install %s to %s in term %d: %d (term %d): %v", p.name, id, args.Term, args.LastLogIndex, args.LastLogTerm, err)
		return err
	}
	if !p.s.strikes(p.node, "snapshot is late") {
		return send(func() error { return w.Transport.InstallSnapshot(id, at, args, resp, data) })
	}

	body, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	time.AfterFunc(rand.N(3*p.s.MaxFaultTime), func() {
		_ = send(func() error {
			return w.NetworkTransport.InstallSnapshot(id, at, args, new(raft.InstallSnapshotResponse), bytes.NewReader(body))
		})
	})
	return os.ErrDeadlineExceeded
}

// lossyConn loses and delays messages. A late request arrives after its sender has seen a failure, and
// so has repeated it. That is the only way for TLS to deliver a duplicate or to change the order.
type lossyConn struct {
	net.Conn
	from *node

	mu   sync.Mutex
	late []byte // written to the connection some time after Close
}

func (c *lossyConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.late != nil || c.from.s.strikes(c.from, "request is late") {
		c.late = append(c.late, b...)
		return len(b), nil
	}
	if c.from.s.strikes(c.from, "request is lost") {
		return 0, syscall.ECONNRESET
	}
	return c.Conn.Write(b)
}

func (c *lossyConn) heldBack() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.late
}

func (c *lossyConn) Read(b []byte) (int, error) {
	if c.heldBack() != nil || c.from.s.strikes(c.from, "response is lost") {
		return 0, syscall.ECONNRESET
	}
	n, err := c.Conn.Read(b)
	if c.from.s.strikes(c.from, "response is late") {
		time.Sleep(rand.N(c.from.s.MaxFaultTime))
	}
	return n, err
}

func (c *lossyConn) Close() error {
	late := c.heldBack()
	if late == nil {
		return c.Conn.Close()
	}
	time.AfterFunc(rand.N(2*c.from.s.MaxFaultTime), func() {
		c.Conn.SetDeadline(time.Time{})
		c.Conn.Write(late)
		c.Conn.Close()
	})
	return nil
}
