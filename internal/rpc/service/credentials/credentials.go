// Package credentials handles the calls about signing keys, cluster keys, tokens, certificates and trusts.
package credentials

import (
	"time"

	"github.com/cpctl/cpctl/internal/rpc/local"
)

// Service handles the calls of this package.
type Service struct {
	*local.Host

	started time.Time
}

// New returns the service for a node.
func New(host *local.Host) *Service {
	return &Service{Host: host, started: time.Now()}
}

// The calls between members.
var (
	PeerExport      = local.NewMethod("Peer.Export", (*Service).exportHere)
	PeerKeySet      = local.NewMethod("Peer.KeySet", (*Service).keySet)
	PeerClusterKey  = local.NewMethod("Peer.ClusterKey", (*Service).clusterKey)
	PeerRekey       = local.NodeMethod("Peer.Rekey", local.Node.Rekey)
	PeerCreateToken = local.NodeMethod("Peer.CreateToken", local.Node.CreateToken)
	PeerRevokeToken = local.NewMethod("Peer.RevokeToken", (*Service).revokeTokenHere)
	PeerRenew       = local.NewMethod("Peer.Renew", (*Service).renewHere)
	PeerRevoke      = local.NewMethod("Peer.Revoke", (*Service).revokeHere)
	PeerRotate      = local.NodeMethod("Peer.Rotate", local.Node.Rotate)
	PeerCreateTrust = local.NodeMethod("Peer.CreateTrust", local.Node.CreateTrust)
	PeerDeleteTrust = local.NodeMethod("Peer.DeleteTrust", local.Node.DeleteTrust)
	PeerTestTrust   = local.NodeMethod("Peer.TestTrust", local.Node.TestTrust)
	PeerLogin       = local.NewMethod("Peer.Login", (*Service).loginHere)
	PeerPolicy      = local.NodeMethod("Peer.Policy", local.Node.Policy)
)
