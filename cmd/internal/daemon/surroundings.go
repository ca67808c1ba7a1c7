package daemon

import (
	"context"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// services gives a node access to the RPC server, through which it calls other members, and to the
// audit log. Both are created after the node, so the node's calls block until the server exists, and
// are canceled if the node fails to start.
type services struct {
	ready  chan struct{} // closed when the server exists or the start has failed
	server *rpc.Server   // set before ready is closed; nil if the node did not start

	mu     sync.Mutex    // guards record and early
	record *audit.Log    // nil while the node is starting
	early  []audit.Event // events buffered until record is set

	// refusalServer is the RPC server, for recording rejected connections without blocking. It is nil
	// while the node is starting. Waiting on the channel ready to get the server could deadlock the
	// start.
	refusalServer atomic.Pointer[rpc.Server]
}

// newServices creates the services and sets the callbacks in config that use them.
func newServices(config *node.Config) *services {
	s := &services{ready: make(chan struct{})}
	config.Probe = s.probe
	config.ReadIndex = s.readIndex
	config.Renew = s.renew
	config.Move = s.move
	config.FetchKey = s.fetchKey
	config.DigestAt = s.digestAt
	config.FetchState = s.fetchState
	config.Record = s.recordEvent
	config.Refused = s.refused
	return s
}

// waitServer blocks until the server exists. It returns an error if the node failed to start.
func (s *services) waitServer() (*rpc.Server, error) {
	<-s.ready
	if s.server == nil {
		return nil, context.Canceled
	}
	return s.server, nil
}

func (s *services) probe(ctx context.Context, m cluster.Member) (cluster.Progress, error) {
	server, err := s.waitServer()
	if err != nil {
		return cluster.Progress{}, err
	}
	p, err := server.Probe(ctx, m)
	return p, convertGoodbye(err)
}

func (s *services) readIndex(ctx context.Context) (uint64, error) {
	server, err := s.waitServer()
	if err != nil {
		return 0, err
	}
	return server.AskReadIndex(ctx)
}

func (s *services) renew(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error) {
	server, err := s.waitServer()
	if err != nil {
		return nil, err
	}
	e, err := server.AskRenewal(ctx, leader, csr)
	return e, convertGoodbye(err)
}

func (s *services) move(ctx context.Context, to cluster.Member, req cluster.AdmitRequest) error {
	server, err := s.waitServer()
	if err != nil {
		return err
	}
	return convertGoodbye(server.AskMove(ctx, to, req))
}

func (s *services) fetchKey(ctx context.Context, m cluster.Member, keyID string) ([]byte, error) {
	server, err := s.waitServer()
	if err != nil {
		return nil, err
	}
	return server.FetchKey(ctx, m, keyID)
}

func (s *services) digestAt(ctx context.Context, m cluster.Member, index uint64, own string) (string, error) {
	server, err := s.waitServer()
	if err != nil {
		return "", err
	}
	return server.DigestAt(ctx, m, index, own)
}

func (s *services) fetchState(ctx context.Context, m cluster.Member, behind uint64, take func(snapshot.Manifest, io.Reader) error) error {
	server, err := s.waitServer()
	if err != nil {
		return err
	}
	return server.FetchState(ctx, m, behind, take)
}

// recordEvent writes an event to the audit log, or buffers it if the log is not open yet.
func (s *services) recordEvent(e audit.Event) {
	s.mu.Lock()
	record := s.record
	if record == nil {
		s.early = append(s.early, e)
	}
	s.mu.Unlock()
	if record != nil {
		record.Record(e)
	}
}

// recordIn sets the audit log and writes the buffered events to it.
func (s *services) recordIn(record *audit.Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.early {
		record.Record(e)
	}
	s.early, s.record = nil, record
}

func (s *services) refused(by access.Actor, protocol string, err error) {
	if server := s.refusalServer.Load(); server != nil {
		server.Refused(by, protocol, err)
	}
}
