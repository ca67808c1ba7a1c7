package server

import (
	"context"
	"maps"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
)

// Calls is the table of calls by their names on the wire. Each row has
//
//   - the name. Operators call the service Cluster, and only other nodes can call Peer,
//   - who may make the call, as the table of rights in package access has it,
//   - the handler,
//   - what the audit log says of it. A call that only reads has no such function.
//
// A leader row is answered by the leader alone. It has two names: the node that is asked forwards Cluster.Transfer to
// the leader as Peer.Transfer. In a leaderAfter row, the node that is asked has a handler too, which calls onLeader.
var Calls = table(
	map[string]Call{
		"Cluster.Ping":    signal[struct{}](func(*wire.Caller, struct{}) {}), // as a sign of life
		"Peer.Ping":       signal[struct{}](func(*wire.Caller, struct{}) {}),
		wire.CancelMethod: signal[uint64](func(by *wire.Caller, seq uint64) { by.Cancel(seq) }),
	},

	// Documents.
	reads("Cluster.Get", handlerChecks, (*Server).get),
	reads("Cluster.List", handlerChecks, (*Server).list),
	reads("Cluster.CheckSecret", handlerChecks, (*Server).checkSecret),
	reads("Cluster.Request", handlerChecks, (*Server).request),
	leaderAfter("Write", handlerChecks, (*Server).write, (*Server).writeHere, ofWrite),

	// Keys.
	leaderAfter("Export", handlerChecks, (*Server).export, (*Server).exportHere, ofExport),
	reads("Cluster.CheckKeys", handlerChecks, (*Server).checkKeys),
	reads("Peer.KeySet", anyNode, (*Server).keySet),
	leader("Rekey", handlerChecks, ofNode(Node.Rekey), ofRekey),
	changes("Peer.ClusterKey", anyNode, (*Server).clusterKey, ofClusterKey),

	// The condition of the cluster.
	reads("Cluster.Health", mayInTenant(access.Health), (*Server).health),
	reads("Cluster.Status", mayNow(access.Status), (*Server).status),
	reads("Cluster.Roster", mayNow(access.Status), (*Server).roster),
	reads("Peer.Progress", anyNode, (*Server).progressHere),
	reads("Peer.Ready", anyNode, (*Server).readyHere),
	reads("Peer.ReadIndex", anyNode, (*Server).readIndexHere),
	changes("Cluster.Check", mayNow(access.Inspect), (*Server).check, ofCheck),
	reads("Peer.Check", anyNode, (*Server).checkHere), // its repairs are recorded as those of Cluster.Check
	reads("Peer.Digest", anyNode, (*Server).digest),

	// Members.
	leaderAfter("Enrol", handlerChecks, (*Server).enrol, ofNode(Node.Enrol), ofEnrol),
	leader("Admit", may(access.Members), (*Server).admitHere, ofAdmit),
	changes("Peer.Join", anyNode, (*Server).join, ofAdmit),
	leader("Promote", handlerChecks, (*Server).promoteHere, ofPromote),
	leader("Transfer", may(access.Members), ofNode(Node.Transfer), ofTransfer),
	leaderAfter("Remove", handlerChecks, (*Server).remove, (*Server).removeHere, ofRemove),
	changes("Cluster.Leave", may(access.Members), (*Server).leave, ofLeave),
	leaderAfter("SetAutoremove", handlerChecks, (*Server).setAutoremove, (*Server).setAutoremoveHere, ofAutoremove),

	// The policy of the cluster.
	leaderAfter("Policy", handlerChecks, (*Server).policy, (*Server).policyHere, ofPolicy),

	// Tokens and certificates.
	reads("Cluster.ListTokens", may(access.Tokens), (*Server).listTokens),
	leaderAfter("CreateToken", handlerChecks, (*Server).createToken, ofNode(Node.CreateToken), ofCreateToken),
	leaderAfter("RevokeToken", handlerChecks, (*Server).revokeToken, (*Server).revokeTokenHere, ofRevokeToken),
	reads("Cluster.Certs", may(access.Certs), (*Server).certs),
	leader("Renew", handlerChecks, (*Server).renewHere, ofRenew),
	leader("Revoke", handlerChecks, (*Server).revokeHere, ofRevoke),
	leader("Rotate", handlerChecks, ofNode(Node.Rotate), ofRotate),

	// The history of documents.
	reads("Cluster.History", handlerChecks, (*Server).history),
	reads("Peer.History", anyNode, (*Server).historyHere),

	// Archives. Their content travels in streams.
	reads("Cluster.AuthenticateArchive", mayInTenant(access.Read), (*Server).authenticateArchive),
	reads("Cluster.Archives", mayNow(access.Status), (*Server).archives),
	reads("Peer.Archives", anyNode, (*Server).archivesHere),

	// Audit logs.
	reads("Cluster.Audit", handlerChecks, (*Server).audit),
	reads("Peer.Audit", handlerChecks, (*Server).auditHere),
	reads("Cluster.AuditCheck", handlerChecks, (*Server).auditCheck),
	reads("Peer.AuditCheck", handlerChecks, (*Server).auditCheckHere),
	reads("Peer.CopyAudit", handlerChecks, (*Server).copyAuditLog), // recorded as audit.handover once the member is removed
)

// The services, which are the first part of a name.
const (
	operators = "Cluster"
	nodes     = "Peer"
)

// OnlyReads reports whether a call changes nothing and reveals no secret.
func OnlyReads(name string) bool { return Calls[name] != nil && Calls[name].OnlyReads() }

// right returns an error unless an actor may make a call.
type right func(ctx context.Context, s *Server, by access.Actor) error

var (
	handlerChecks right // the right depends on the arguments, or the leader checks it
	anyNode       right // each node may, for itself and for the actors of the calls that it forwards
)

// may demands a right in the whole cluster.
func may(do access.Action) right {
	return func(_ context.Context, _ *Server, by access.Actor) error { return access.Check(by, do, "") }
}

// mayInTenant demands a right in the tenant to which the actor is bound, if any.
func mayInTenant(do access.Action) right {
	return func(_ context.Context, _ *Server, by access.Actor) error { return access.Check(by, do, by.Tenant) }
}

// mayNow is may for what this node answers without the leader. See authorize.
func mayNow(do access.Action) right {
	return func(ctx context.Context, s *Server, by access.Actor) error { return s.authorize(ctx, by, do) }
}

// table puts rows together.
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

func leaderAfter[A, R, L any](name string, may right, asked Handler[A, R], leads Handler[A, L],
	record func(*A) audit.Event) map[string]Call {
	return table(changes(operators+"."+name, may, asked, record), changes(nodes+"."+name, anyNode, leads, record))
}

// ofNode makes a handler of a method of the node.
func ofNode[A, R any](do func(Node, context.Context, A, access.Actor) (R, error)) Handler[A, R] {
	return func(s *Server, ctx context.Context, by Caller, args A) (R, error) {
		return do(s.node, ctx, args, by.Actor)
	}
}
