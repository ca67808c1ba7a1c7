// Package clients checks the secrets of OAuth clients, and tracks when each was last used.
package clients

import (
	"sync/atomic"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/secretcheck"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host
	record *auditrecord.Writer

	Secrets       *secretcheck.Checks
	uses          usage.Table
	retiringInUse atomic.Int64 // see [Service.RetiringSecretsInUse]
	missesUses    atomic.Bool  // this node has not fetched the other members' reports since its start
}

// New returns the service for a node.
func New(host *local.Host, record *auditrecord.Writer) *Service {
	return &Service{Host: host, record: record, Secrets: secretcheck.New()}
}

// PeerUsage is the call with which members exchange their reports of use.
var PeerUsage = local.NewMethod("Peer.Usage", (*Service).usageHere)
