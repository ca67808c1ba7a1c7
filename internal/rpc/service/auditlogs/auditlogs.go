// Package auditlogs reads and verifies the members' audit logs, and copies the log of a member that is
// about to be removed. Package auditrecord writes them.
package auditlogs

import (
	"sync/atomic"

	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/internal/rpc/local"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host
	record *auditrecord.Writer

	followed followedLogs
	removals removalSearches

	// lastCopy is the latest copy that this node has made, or has asked another member to make.
	lastCopy atomic.Pointer[finishedCopy]
}

// New returns the service for a node.
func New(host *local.Host, record *auditrecord.Writer) *Service {
	return &Service{Host: host, record: record}
}

// The calls between members.
var (
	PeerAudit      = local.NewMethod("Peer.Audit", (*Service).auditHere)
	PeerAuditCheck = local.NewMethod("Peer.AuditCheck", (*Service).auditCheckHere)
	PeerCopyAudit  = local.NewMethod("Peer.CopyAudit", (*Service).copyAuditLog)
)
