// Package membership handles the calls that add, promote, list and remove members.
package membership

import (
	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/service/auditlogs"
	"github.com/cpctl/cpctl/internal/rpc/service/mirrors"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host
	record    *auditrecord.Writer
	auditLogs *auditlogs.Service
	mirrors   *mirrors.Service
}

// New returns the service for a node.
func New(host *local.Host, record *auditrecord.Writer, auditLogs *auditlogs.Service, mirrors *mirrors.Service) *Service {
	return &Service{Host: host, record: record, auditLogs: auditLogs, mirrors: mirrors}
}

// The calls between members.
var (
	PeerEnrol         = local.NodeMethod("Peer.Enrol", local.Node.Enrol)
	PeerJoin          = local.NewMethod("Peer.Join", (*Service).join)
	PeerAdmit         = local.NewMethod("Peer.Admit", (*Service).admitHere)
	PeerPromote       = local.NewMethod("Peer.Promote", (*Service).promoteHere)
	PeerTransfer      = local.NodeMethod("Peer.Transfer", local.Node.Transfer)
	PeerRemove        = local.NewMethod("Peer.Remove", (*Service).removeHere)
	PeerSetAutoremove = local.NewMethod("Peer.SetAutoremove", (*Service).setAutoremoveHere)
)
