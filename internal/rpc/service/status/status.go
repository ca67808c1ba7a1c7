// Package status reports on the cluster: its status, its health, and whether the members' states agree.
package status

import (
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/service/documents"
	"github.com/cpctl/cpctl/internal/rpc/service/mirrors"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host
	record    *auditrecord.Writer
	documents *documents.Service
	mirrors   *mirrors.Service

	LastBackup atomic.Pointer[func() time.Time] // nil if this node makes no backups
}

// New returns the service for a node.
func New(host *local.Host, record *auditrecord.Writer, documents *documents.Service, mirrors *mirrors.Service) *Service {
	return &Service{Host: host, record: record, documents: documents, mirrors: mirrors}
}

// The calls between members.
var (
	PeerLastReports = local.NewMethod("Peer.LastReports", (*Service).lastReportsHere)
	PeerReady       = local.NewMethod("Peer.Ready", (*Service).readyHere)
	PeerCheck       = local.NewMethod("Peer.Check", (*Service).checkHere)
	PeerDigest      = local.NewMethod("Peer.Digest", (*Service).digest)
)
