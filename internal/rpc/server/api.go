package server

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// A member uses these methods to configure its server, and to call other members for its node.

// RecordWith sets the audit log. It must be called before Serve. Without it nothing is recorded.
func (s *Server) RecordWith(r auditrecord.Recorder) { s.record.Recorder = r }

// KeepHistory sets the change history that the server serves. The server fills gaps in it from other
// nodes. KeepHistory must be called before Serve.
func (s *Server) KeepHistory(r history.Source) { s.documents.Changes = r }

// ShowBackups registers a function that returns the time of this node's last backup, or the zero
// time if there is none. The time appears in the cluster status.
func (s *Server) ShowBackups(last func() time.Time) { s.status.LastBackup.Store(&last) }

// KeepMirrors makes the server remember its mirrors in a file; see [mirrors.Service.KeepMirrors].
func (s *Server) KeepMirrors(path string, write func(path string, content []byte) error) (stop func()) {
	return s.mirrors.KeepMirrors(path, write)
}

// KeepUsage makes the server keep the last uses of clients in a file; see [clients.Service.KeepUsage].
func (s *Server) KeepUsage(path string, write func(*usage.Table) (int, error)) (stop func()) {
	return s.clients.KeepUsage(path, write)
}

// ReportUses records when clients were last used, as a server or a mirror reports it. It returns the number of
// uses that it accepted.
func (s *Server) ReportUses(uses []cluster.Use) int { return s.clients.ReportUses(uses) }

// RetiringSecretsInUse returns the number of client secrets that are about to expire but are still used.
func (s *Server) RetiringSecretsInUse() int { return s.clients.RetiringSecretsInUse() }

// Refused records a rejected connection from a caller whose certificate this cluster issued.
func (s *Server) Refused(by access.Actor, protocol string, err error) {
	s.record.Refused(by, protocol, err)
}

// AskReadIndex requests the leader's read index on behalf of this node.
func (s *Server) AskReadIndex(ctx context.Context) (uint64, error) { return s.host.ReadIndex(ctx) }

// Probe requests a progress report from another member.
func (s *Server) Probe(ctx context.Context, m cluster.Member) (cluster.Progress, error) {
	return s.host.Probe(ctx, m)
}

// DigestAt returns the digest of another member's state at a log index.
func (s *Server) DigestAt(ctx context.Context, m cluster.Member, index uint64, own string) (string, error) {
	return s.status.DigestAt(ctx, m, index, own)
}

// AskMove asks another member to report this node's new address to the leader.
func (s *Server) AskMove(ctx context.Context, m cluster.Member, args cluster.AdmitRequest) error {
	return s.membership.AskMove(ctx, m, args)
}

// AskRenewal asks the leader to renew this node's certificate.
func (s *Server) AskRenewal(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error) {
	return s.credentials.AskRenewal(ctx, leader, csr)
}

// FetchKey gets a cluster key from another member.
func (s *Server) FetchKey(ctx context.Context, m cluster.Member, keyID string) ([]byte, error) {
	return s.credentials.FetchKey(ctx, m, keyID)
}
