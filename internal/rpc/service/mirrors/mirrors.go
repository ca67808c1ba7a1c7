// Package mirrors serves this node's mirrors, and asks all members about theirs, for "cluster mirrors"
// and --wait.
package mirrors

import (
	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/internal/rpc/feed"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host
	record *auditrecord.Writer

	Feed *feed.Feed

	changed chan struct{} // another member's list of mirrors has changed
}

// New returns the service for a node.
func New(host *local.Host, record *auditrecord.Writer, reportUses func([]cluster.Use) int) *Service {
	s := &Service{Host: host, record: record, changed: make(chan struct{}, 1)}
	s.Feed = feed.New(feed.Options{
		Node:       host.Node,
		Log:        host.Log,
		CatchUp:    s.catchUpForMirror,
		Audit:      s.auditMirror,
		ReportUses: reportUses,
	})
	return s
}

// The calls between members.
var (
	PeerMirrors        = local.NewMethod("Peer.Mirrors", (*Service).reportHere)
	PeerDismissMirrors = local.NewMethod("Peer.DismissMirrors", (*Service).dismissHere)
	PeerMirrorsChanged = local.NewMethod("Peer.MirrorsChanged", (*Service).noteChange)
	PeerCopyMirrors    = local.NewMethod("Peer.CopyMirrors", (*Service).copyHere)
)
