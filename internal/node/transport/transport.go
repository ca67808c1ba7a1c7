package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/raftlog"
)

const (
	// CallTimeout is how long a call to another node may take.
	CallTimeout = 10 * time.Second

	// maxPool is the number of idle connections per peer. A leader needs one each for a heartbeat,
	// entries, an empty request, a commit notice and the confirmation of a read.
	maxPool = 5

	// callsInFlight is 1, which disables Raft's pipelining. In v1.7.3 the pipeline's sender blocks
	// forever if the response reader exits while another request is in flight. The reader exits
	// on any failure: a rejection, a newer term or a broken connection. The leader then stays
	// leader, but that follower never receives entries again.
	callsInFlight = 1
)

// Transport carries Raft RPCs between nodes. The package comment lists how it differs from
// raft.NetworkTransport.
type Transport struct {
	*raft.NetworkTransport
	config Config
	layer  *streamLayer
	self   raft.RPCHeader

	serves    atomic.Pointer[raft.Raft] // nil until Serve is called
	mainLoop  chan raft.RPC             // RPCs for Raft's main loop
	accepted  chan raft.RPC             // from forwardCalls to deliverCalls
	contact   atomic.Pointer[time.Time] // time of the last heartbeat handled outside the main loop
	transfers atomic.Int64              // number of leadership transfers started
	sizes     callSizes
	commits   commitNotices
	next      atomic.Pointer[nextEntries]
	elections elections

	standsBack atomic.Pointer[time.Time] // end of the last StandBack period, or nil
	successor  atomic.Pointer[successor] // last leader seen with a later term, or nil

	alive context.Context // canceled by Close
	end   context.CancelFunc
}

// Config configures a [Transport].
type Config struct {
	// Self is this node's ID. Address is its advertised address, in the form of
	// clusterinfo.JoinAddress.
	Self    raft.ServerID
	Address raft.ServerAddress

	// Listener accepts the connections of other nodes.
	Listener net.Listener

	// TLS returns a client configuration that accepts only the given node.
	TLS func(nodeID string) (*tls.Config, error)

	// Conns dials other nodes. If nil, a new Conns is used.
	Conns *port.Conns

	// Find calls dial with each candidate address of a node until one succeeds. address comes from
	// the Raft configuration. If Find is nil, only that address is tried.
	Find func(nodeID, address string, dial func(address string) (net.Conn, error)) (net.Conn, error)

	// FirstIndex returns the index at which the log of this node begins.
	FirstIndex func() (uint64, error)

	// NewestSnapshot returns the newest stored snapshot, or the zero value if there is none.
	NewestSnapshot func() (raftlog.SnapshotMark, error)

	// Restart asks for a new Raft instance on the same stores, which loads that snapshot. It must not block.
	Restart func()

	// HasRoom and HasRoomForVote report whether the log has disk space for entries and for a vote.
	// A nil function means that there is always space.
	HasRoom        func([]*raft.Log) bool
	HasRoomForVote func() bool

	// Deposed, if not nil, is called when a heartbeat arrives from a new leader whose term Raft has
	// not seen yet; see [Transport.Successor]. It must not block.
	Deposed func()

	// ElectionTimeout is the configured election timeout, which limits [Transport.TimeoutNow]. It
	// defaults to CallTimeout.
	ElectionTimeout time.Duration

	CallTimeout time.Duration // defaults to the constant CallTimeout

	// Log should be the logger that Raft uses, so that both share one rate limit.
	Log hclog.Logger
}

// New returns a transport for a node.
func New(config Config) *Transport {
	config.CallTimeout = cmp.Or(config.CallTimeout, CallTimeout)
	if config.Conns == nil {
		config.Conns = new(port.Conns)
	}

	t := &Transport{config: config, accepted: make(chan raft.RPC), mainLoop: make(chan raft.RPC, 1)}
	t.alive, t.end = context.WithCancel(context.Background())
	t.commits.released = t.notifyCommit
	t.next.Store(&nextEntries{stored: make(chan struct{})})
	t.layer = newStreamLayer(t.alive, config)
	t.self = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(config.Self), Addr: []byte(config.Address)}
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: t.layer, MaxPool: maxPool, Timeout: config.CallTimeout, MaxRPCsInFlight: callsInFlight, Logger: config.Log,
	})
	t.TimeoutScale = minCallBytes // a snapshot gets one CallTimeout for this many bytes, as entries do
	go t.forwardCalls()
	go t.deliverCalls()
	return t
}

// Serve attaches the transport to r. Until then, all heartbeats go through the main loop and no
// request is retried.
func (t *Transport) Serve(r *raft.Raft) {
	config := r.ReloadableConfig()
	t.adjustTimeouts(func(e *elections) {
		e.configured = timeouts{config.HeartbeatTimeout, config.ElectionTimeout}
		t.serves.Store(r)
	})
}

// Close shuts down the transport and cancels dials in progress.
func (t *Transport) Close() error {
	t.end()
	return t.NetworkTransport.Close()
}

// LastContact returns when this node last heard from a leader, or the zero time if it never has.
// It includes heartbeats handled while Raft's main loop was busy.
func (t *Transport) LastContact() time.Time {
	last := t.serves.Load().LastContact()
	if beside := t.contact.Load(); beside != nil && beside.After(last) {
		return *beside
	}
	return last
}

// voters returns the voters of Raft's latest configuration, or none before Serve is called.
func (t *Transport) voters() (voters []raft.Server) {
	r := t.serves.Load()
	if r == nil {
		return nil
	}
	members := r.GetConfiguration()
	if members.Error() != nil {
		return nil
	}
	for _, s := range members.Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s)
		}
	}
	return voters
}

// BeginTransfer stops the retries to unresponsive followers, because a leadership transfer waits
// for the retrying goroutines.
func (t *Transport) BeginTransfer() { t.transfers.Add(1) }

// TimeoutNow asks a voter to take over leadership. It waits only briefly for the response, because
// Raft accepts no writes until this call returns, even after abandoning the transfer at the
// election timeout.
func (t *Transport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	answered := make(chan error, 1)
	go func() { // if the response arrives after the timeout, it is ignored
		answered <- t.NetworkTransport.TimeoutNow(id, at, args, new(raft.TimeoutNowResponse))
	}()

	timeout := cmp.Or(t.config.ElectionTimeout, t.config.CallTimeout)
	select {
	case err := <-answered:
		return err
	case <-time.After(timeout):
		return fmt.Errorf("no response within %s", timeout)
	}
}

// RequestVote asks a voter for its vote.
func (t *Transport) RequestVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	began := time.Now()
	err := retryOnDisconnect(func() error { return t.NetworkTransport.RequestVote(id, at, args, resp) })
	if err == nil && resp.Granted {
		t.noteVote(time.Since(began))
	}
	return err
}

// RequestPreVote asks a voter whether it would give its vote.
func (t *Transport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.hasRoom(nil) {
		return errNoRoom
	}
	campaign := t.elections.campaignFor(args, len(t.voters()))
	t.noteCampaign(campaign)
	for {
		err := retryOnDisconnect(func() error { return t.NetworkTransport.RequestPreVote(id, at, args, resp) })
		if err == nil && resp.Granted {
			resp.Granted = t.elections.acceptPreVote(campaign)
			return nil
		}
		if resp.Term > args.Term || !t.waitToRepeat(campaign) {
			return err
		}
	}
}

// retryOnDisconnect retries a call that failed because the peer closed the connection. Raft pools
// idle connections, which are dead after the peer restarts. A candidate requests each vote only
// once per term, so without a retry it would lose its first election, and a leadership transfer
// would fail. Requesting a vote twice is harmless.
func retryOnDisconnect(call func() error) (err error) {
	for range maxPool + 1 {
		err = call()
		if !isDisconnect(err) {
			return err
		}
	}
	return err
}

// isDisconnect reports whether err means that the peer closed the connection.
func isDisconnect(err error) bool {
	causes := []error{io.EOF, io.ErrUnexpectedEOF, syscall.EPIPE, syscall.ECONNRESET}
	return slices.ContainsFunc(causes, func(e error) bool { return errors.Is(err, e) })
}
