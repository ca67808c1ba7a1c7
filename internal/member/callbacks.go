package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// callbacks gives a node access to the RPC server, through which it calls other members, and to the
// audit log. Both are created after the node, so the node's calls block until the server exists, and
// are canceled if the node fails to start.
type callbacks struct {
	ready  chan struct{}  // closed when the server exists or the start has failed
	server *server.Server // set before ready is closed; nil if the node did not start

	auditDir string
	log      *slog.Logger

	mu     sync.Mutex    // guards record and early
	record *audit.Log    // nil while the node is starting
	early  []audit.Event // events buffered until record is set

	// refusalServer is the RPC server, for recording rejected connections without blocking. It is nil
	// while the node is starting. Waiting on the channel ready to get the server could deadlock the
	// start.
	refusalServer atomic.Pointer[server.Server]
}

// newCallbacks creates the callbacks and sets them in config, except for [Member.readIndex].
func newCallbacks(config *node.Config) *callbacks {
	c := &callbacks{
		ready:    make(chan struct{}),
		auditDir: filepath.Join(config.Dir, datadir.AuditDir),
		log:      cmp.Or(config.Log, slog.New(slog.DiscardHandler)),
	}
	config.Probe = c.probe
	config.Renew = c.renew
	config.Move = c.move
	config.FetchKey = c.fetchKey
	config.DigestAt = c.digestAt
	config.FetchState = c.fetchState
	config.Record = c.recordEvent
	config.Refused = c.refused
	return c
}

// release unblocks the node's calls. A nil server cancels them.
func (c *callbacks) release(server *server.Server) {
	c.server = server
	close(c.ready)
}

// waitServer blocks until the server exists. It returns an error if the node failed to start.
func (c *callbacks) waitServer() (*server.Server, error) {
	<-c.ready
	if c.server == nil {
		return nil, context.Canceled
	}
	return c.server, nil
}

func (c *callbacks) probe(ctx context.Context, m cluster.Member) (cluster.Progress, error) {
	server, err := c.waitServer()
	if err != nil {
		return cluster.Progress{}, err
	}
	p, err := server.Probe(ctx, m)
	return p, convertGoodbye(err)
}

func (c *callbacks) readIndex(ctx context.Context) (uint64, error) {
	server, err := c.waitServer()
	if err != nil {
		return 0, err
	}
	return server.AskReadIndex(ctx)
}

func (c *callbacks) renew(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error) {
	server, err := c.waitServer()
	if err != nil {
		return nil, err
	}
	e, err := server.AskRenewal(ctx, leader, csr)
	return e, convertGoodbye(err)
}

func (c *callbacks) move(ctx context.Context, to cluster.Member, req cluster.AdmitRequest) error {
	server, err := c.waitServer()
	if err != nil {
		return err
	}
	return convertGoodbye(server.AskMove(ctx, to, req))
}

func (c *callbacks) fetchKey(ctx context.Context, m cluster.Member, keyID string) ([]byte, error) {
	server, err := c.waitServer()
	if err != nil {
		return nil, err
	}
	return server.FetchKey(ctx, m, keyID)
}

func (c *callbacks) digestAt(ctx context.Context, m cluster.Member, index uint64, own string) (string, error) {
	server, err := c.waitServer()
	if err != nil {
		return "", err
	}
	return server.DigestAt(ctx, m, index, own)
}

func (c *callbacks) fetchState(ctx context.Context, m cluster.Member, behind uint64, take func(snapshot.Manifest, io.Reader) error) error {
	server, err := c.waitServer()
	if err != nil {
		return err
	}
	return server.FetchState(ctx, m, behind, take)
}

// recordEvent writes an event to the audit log, or buffers it if the log is not open yet.
func (c *callbacks) recordEvent(e audit.Event) {
	if e.Type == "recover" { // only a starting node reports one
		c.recordRecovery(e)
		return
	}

	c.mu.Lock()
	record := c.record
	if record == nil {
		c.early = append(c.early, e)
	}
	c.mu.Unlock()
	if record != nil {
		record.Record(e)
	}
}

// recordRecovery logs a recovery that the starting node has finished. The event is not buffered,
// because this start may still fail, and the next one would find no recovery to report. The node
// holds the lock on its directory, and the member has not opened the audit log yet.
func (c *callbacks) recordRecovery(e audit.Event) {
	record := audit.Open(audit.Options{Dir: c.auditDir, Node: strings.TrimPrefix(e.Target, "node/"), Log: c.log})
	record.Record(e)
	if err := record.Close(); err != nil {
		c.log.Warn("cannot write the recovery to the audit log", "error", err)
	}
}

// recordIn sets the audit log and writes the buffered events to it.
func (c *callbacks) recordIn(record *audit.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.early {
		record.Record(e)
	}
	c.early, c.record = nil, record
}

func (c *callbacks) refused(by access.Actor, protocol string, err error) {
	if server := c.refusalServer.Load(); server != nil {
		server.Refused(by, protocol, err)
	}
}

// convertGoodbye handles the error with which another node rejects this one, a [wire.Goodbye]. It
// converts that error to [members.ErrRemoved] or [members.ErrRevoked], and returns other errors unchanged.
func convertGoodbye(err error) error {
	var why *wire.Goodbye
	switch {
	case !errors.As(err, &why) || why.Err.Code != store.CodeDenied:
		return err
	case why.Removed:
		return fmt.Errorf("%w: %w", members.ErrRemoved, why.Err)
	}
	return fmt.Errorf("%w: %w", members.ErrRevoked, why.Err)
}
