package server

import (
	"context"
	"maps"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
)

// Calls maps method names on the wire to their implementations. Each row has
//
//   - the method name; operators call the service Cluster, and only other nodes can call Peer,
//   - the required permission, as defined in package access,
//   - the handler,
//   - a function that builds the audit event, unless the call is read-only.
//
// A row built by the function leader is handled only by the Raft leader, and defines two methods. For
// example, the receiving node forwards Cluster.Transfer to the leader as Peer.Transfer. A row built
// by leaderAfter also has a handler that runs first on the receiving node and forwards the call
// itself.
var Calls = table(
	map[string]Call{
		"Cluster.Ping":    signal[struct{}](func(*wire.Caller, struct{}) {}), // liveness check
		"Peer.Ping":       signal[struct{}](func(*wire.Caller, struct{}) {}),
		wire.CancelMethod: signal[uint64](func(by *wire.Caller, seq uint64) { by.Cancel(seq) }),
	},

	// Documents.
	reads("Cluster.Get", handlerChecks, (*Server).get),
	reads("Cluster.List", handlerChecks, (*Server).list),
	reads("Cluster.CheckSecret", handlerChecks, (*Server).checkSecret),
	reads("Cluster.IdentifySecret", handlerChecks, (*Server).identifySecret),
	reads("Cluster.Request", handlerChecks, (*Server).request),
	leaderAfter("Write", handlerChecks, (*Server).write, (*Server).writeHere, writeEvent),

	// Keys.
	leaderAfter("Export", handlerChecks, (*Server).export, (*Server).exportHere, exportEvent),
	reads("Cluster.CheckKeys", handlerChecks, (*Server).checkKeys),
	reads("Peer.KeySet", anyNode, (*Server).keySet),
	leader("Rekey", handlerChecks, nodeHandler(Node.Rekey), rekeyEvent),
	changes("Cluster.ExportClusterKey", may(access.Export), (*Server).exportClusterKey, clusterKeyExportEvent),
	changes("Peer.ClusterKey", anyNode, (*Server).clusterKey, clusterKeyEvent),

	// Cluster health.
	reads("Cluster.Health", mayInTenant(access.Health), (*Server).health),
	reads("Cluster.Status", mayNow(access.Status), (*Server).status),
	reads("Cluster.Addresses", mayInTenant(access.Health), (*Server).addresses),
	reads("Cluster.Roster", mayNow(access.Status), (*Server).roster),
	reads("Peer.Progress", anyNode, (*Server).progressHere),
	reads("Peer.LastReports", anyNode, (*Server).lastReportsHere),
	reads("Peer.Ready", anyNode, (*Server).readyHere),
	reads("Peer.ReadIndex", anyNode, (*Server).readIndexHere),
	changes("Cluster.Check", mayNow(access.Inspect), (*Server).check, checkEvent),
	reads("Peer.Check", anyNode, (*Server).checkHere), // any repairs are logged by the Cluster.Check call
	reads("Peer.Digest", anyNode, (*Server).digest),

	// Members.
	leaderAfter("Enrol", handlerChecks, (*Server).enrol, nodeHandler(Node.Enrol), enrolEvent),
	leader("Admit", may(access.Members, access.Grant), (*Server).admitHere, admitEvent),
	changes("Peer.Join", anyNode, (*Server).join, admitEvent),
	leader("Promote", handlerChecks, (*Server).promoteHere, promoteEvent),
	leader("Transfer", may(access.Members), nodeHandler(Node.Transfer), transferEvent),
	leaderAfter("Remove", handlerChecks, (*Server).remove, (*Server).removeHere, removeEvent),
	changes("Cluster.Leave", may(access.Members), (*Server).leave, leaveEvent),
	leaderAfter("SetAutoremove", handlerChecks, (*Server).setAutoremove, (*Server).setAutoremoveHere, autoremoveEvent),

	// Mirrors, and waiting for a change to take effect.
	reads("Cluster.Mirrors", mayNow(access.Status), (*Server).listMirrors),
	reads("Cluster.Wait", mayInTenant(access.Read), (*Server).wait),
	reads("Peer.Mirrors", anyNode, (*Server).reportHere),

	// The last reported use of clients.
	reads("Cluster.Usage", handlerChecks, (*Server).usage),
	reads("Peer.Usage", anyNode, (*Server).usageHere),

	// Cluster policy.
	leaderAfter("Policy", handlerChecks, (*Server).policy, (*Server).policyHere, policyEvent),

	// Tokens and certificates.
	reads("Cluster.ListTokens", may(access.Tokens), (*Server).listTokens),
	leaderAfter("CreateToken", handlerChecks, (*Server).createToken, nodeHandler(Node.CreateToken), createTokenEvent),
	leaderAfter("RevokeToken", handlerChecks, (*Server).revokeToken, (*Server).revokeTokenHere, revokeTokenEvent),
	reads("Cluster.Certs", may(access.Certs), (*Server).certs),
	leader("Renew", handlerChecks, (*Server).renewHere, renewEvent),
	leader("Revoke", handlerChecks, (*Server).revokeHere, revokeEvent),
	leader("Rotate", handlerChecks, nodeHandler(Node.Rotate), rotateEvent),

	// Trusts. Logins arrive without a certificate; see [Server.login].
	reads("Cluster.Trusts", may(access.Trusts), (*Server).listTrusts),
	trustCall("CreateTrust", may(access.Grant), trustNode.CreateTrust, createTrustEvent),
	trustCall("DeleteTrust", may(access.Trusts), trustNode.DeleteTrust, deleteTrustEvent),
	trustCall("TestTrust", may(access.Trusts), trustNode.TestTrust, nil),
	changes("Peer.Login", anyNode, trustHandler(trustNode.Login), loginEvent),

	// Change history.
	reads("Cluster.History", handlerChecks, (*Server).history),
	reads("Peer.History", anyNode, (*Server).historyHere),

	// Archives. Their content is sent over streams.
	reads("Cluster.AuthenticateArchive", mayReadOrSave, (*Server).authenticateArchive),
	reads("Cluster.Archives", mayNow(access.Status), (*Server).archives),
	reads("Peer.Archives", anyNode, (*Server).archivesHere),

	// Audit logs.
	reads("Cluster.Audit", handlerChecks, (*Server).audit),
	reads("Peer.Audit", handlerChecks, (*Server).auditHere),
	reads("Cluster.AuditCheck", handlerChecks, (*Server).auditCheck),
	reads("Peer.AuditCheck", handlerChecks, (*Server).auditCheckHere),
	reads("Peer.CopyAudit", handlerChecks, (*Server).copyAuditLog), // recorded as audit.handover once the member is removed
)

// Service names, which prefix the method names.
const (
	operators = "Cluster"
	nodes     = "Peer"
)

// OnlyReads reports whether a call changes nothing and reveals no secret.
func OnlyReads(name string) bool { return Calls[name] != nil && Calls[name].OnlyReads() }

// right authorizes an actor for a call. It returns an error if the actor lacks permission.
type right func(ctx context.Context, s *Server, by access.Actor) error

var (
	handlerChecks right // the handler or the leader checks the permission, which may depend on the arguments
	anyNode       right // any node may make the call, for itself or on behalf of an actor
)

// may requires cluster-wide permissions.
func may(actions ...access.Action) right {
	return func(_ context.Context, _ *Server, by access.Actor) error {
		for _, do := range actions {
			if err := access.Check(by, do, ""); err != nil {
				return err
			}
		}
		return nil
	}
}

// mayInTenant requires a permission in the actor's tenant, or cluster-wide if the actor has none.
func mayInTenant(do access.Action) right {
	return func(_ context.Context, _ *Server, by access.Actor) error { return access.Check(by, do, by.Tenant) }
}

// mayReadOrSave admits readers, and backup jobs, which cannot read documents.
func mayReadOrSave(_ context.Context, _ *Server, by access.Actor) error {
	if access.Check(by, access.Save, "") == nil {
		return nil
	}
	return access.Check(by, access.Read, by.Tenant)
}

// mayNow requires a cluster-wide permission, for calls that this node handles without the leader. It
// also checks that the caller's certificate has not been revoked; see [Server.authorize].
func mayNow(do access.Action) right {
	return func(ctx context.Context, s *Server, by access.Actor) error { return s.authorize(ctx, by, do) }
}

// table merges rows into one map.
func table(rows ...map[string]Call) map[string]Call {
	all := map[string]Call{}
	for _, r := range rows {
		maps.Copy(all, r)
	}
	return all
}

func reads[A, R any](name string, may right, handle Handler[A, R]) map[string]Call {
	return changes(name, may, handle, nil)
}

func changes[A, R any](name string, may right, handle Handler[A, R], record func(*A) audit.Event) map[string]Call {
	return map[string]Call{name: &row[A, R]{name: name, may: may, handle: handle, record: record}}
}

func leader[A, R any](name string, may right, handle Handler[A, R], record func(*A) audit.Event) map[string]Call {
	forward := func(s *Server, ctx context.Context, by Caller, args A) (R, error) {
		return onLeader(ctx, s, by, nodes+"."+name, handle, args)
	}
	return leaderAfter(name, may, forward, handle, record)
}

func leaderAfter[A, R, L any](name string, may right, receiverHandler Handler[A, R], leaderHandler Handler[A, L],
	record func(*A) audit.Event) map[string]Call {
	return table(changes(operators+"."+name, may, receiverHandler, record), changes(nodes+"."+name, anyNode, leaderHandler, record))
}

// nodeHandler adapts a method of [Node] to a [Handler].
func nodeHandler[A, R any](do func(Node, context.Context, A, access.Actor) (R, error)) Handler[A, R] {
	return func(s *Server, ctx context.Context, by Caller, args A) (R, error) {
		return do(s.node, ctx, args, by.Actor)
	}
}
