package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// exit terminates the process. Tests replace it.
var exit = os.Exit

// nodeServer adapts a node to [rpc.Node] by overriding the methods whose signatures differ. Neither
// signature can change, because both packages are public APIs.
type nodeServer struct {
	*node.Node
	tasks   *sideTasks
	history bool // whether the node keeps a history of changes
}

var _ rpc.Node = nodeServer{}

func (s nodeServer) Progress() cluster.Progress {
	p := s.tasks.report(s.Node.Progress())
	p.History = s.history
	return p
}

// Archives adds the scheduled backups to the archives in the data directory.
func (s nodeServer) Archives(r cluster.ArchivesRequest) ([]cluster.Archive, error) {
	kept, err := s.Node.Archives(r)
	if s.tasks.backups == nil || r.RequestID != "" {
		return kept, err
	}

	backups, backupsErr := s.tasks.backups.List()
	return append(kept, backups...), errors.Join(err, backupsErr)
}

func (s nodeServer) Remove(ctx context.Context, r cluster.RemoveRequest, by access.Actor) (*cluster.Removal, error) {
	return s.Node.Remove(ctx, node.RemoveRequest{
		Name:    r.Name,
		ID:      r.RequestID,
		AgeUS:   r.AgeUS,
		NoTime:  r.NoTime,
		Again:   r.Again,
		Members: r.Members,
		Decided: r.Decided,
		Left:    r.Left,
	}, by)
}

func (s nodeServer) Restore(ctx context.Context, archive io.Reader, r cluster.RestoreRequest, by access.Actor) (*cluster.Restored, error) {
	return s.Node.Restore(ctx, archive, node.RestoreRequest{
		ID:          r.RequestID,
		AgeUS:       r.AgeUS,
		NoTime:      r.NoTime,
		DryRun:      r.DryRun,
		Expect:      r.ExpectRevision,
		WithoutKeys: r.WithoutKeys,

		ReinstateRevoked: r.ReinstateRevoked,
	}, by)
}

func (s nodeServer) Rekey(ctx context.Context, args cluster.RekeyRequest, by access.Actor) (*cluster.Rekeyed, error) {
	return s.Node.Rekey(ctx, args.Roll, by)
}

// convertGoodbye handles the error with which another node rejects this one, an [rpc.Goodbye]. It
// converts that error to [node.ErrRemoved] or [node.ErrRevoked], and returns other errors unchanged.
func convertGoodbye(err error) error {
	var why *rpc.Goodbye
	switch {
	case !errors.As(err, &why) || why.Err.Code != store.CodeDenied:
		return err
	case why.Removed:
		return fmt.Errorf("%w: %w", node.ErrRemoved, why.Err)
	}
	return fmt.Errorf("%w: %w", node.ErrRevoked, why.Err)
}

var _ rpc.Recorder = (*audit.Log)(nil)

// openAudit opens the audit log of a running node.
func openAudit(n *node.Node, config node.Config, required bool) *audit.Log {
	dir := filepath.Join(config.Dir, cli.AuditDir)
	l := audit.Open(audit.Options{Dir: dir, Node: n.Name(), Required: required, Log: config.Log,
		Space: func() (bool, uint64) { return n.Space(dir) }})
	text := "version " + config.Version
	if required {
		text += ", with --audit-required"
	}
	l.Record(audit.Event{Actor: "system", Type: audit.TypeStart, Target: "node/" + n.Name(), Result: audit.OK, Message: text})
	return l
}
