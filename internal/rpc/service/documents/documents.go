// Package documents handles the calls that read and change documents, their history, and archives.
package documents

import (
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/quota"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host

	Changes  history.Source // nil if history is disabled
	watchers quota.Pool     // calls that wait for changes

	KeyExecFailed atomic.Pointer[time.Time] // when a key exporter last reported that its command failed
}

// New returns the service for a node.
func New(host *local.Host) *Service {
	return &Service{Host: host, watchers: quota.Pool{Size: maxWatchers, Extra: extraWatchers, Share: watcherShare}}
}

// The calls between members.
var (
	PeerWrite    = local.NewMethod("Peer.Write", (*Service).writeHere)
	PeerHistory  = local.NewMethod("Peer.History", (*Service).historyHere)
	PeerArchives = local.NewMethod("Peer.Archives", (*Service).archivesHere)
)
