package server

import (
	"cmp"
	"context"

	"github.com/cpctl/cpctl/internal/member/fullnode"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// Calls holds every call that is declared below, by its name on the wire. Operators call the service
// Cluster, and only other nodes can call Peer. [Streams] is the equivalent for streams.
var Calls = map[string]Call{
	"Cluster.Ping":    signal[struct{}](func(*wire.Caller, struct{}) {}), // liveness check
	"Peer.Ping":       signal[struct{}](func(*wire.Caller, struct{}) {}),
	wire.CancelMethod: signal[uint64](func(by *wire.Caller, seq uint64) { by.Cancel(seq) }),
}

// Each call is declared once, and both its callers and the server use that declaration. It has
//
//   - the method name on the wire,
//   - the permission without which no such call can succeed, as defined in package access. The handler
//     or the leader checks whatever depends on the arguments, such as the tenant,
//   - the handler, whose signature gives the types of the request and the response,
//   - unless the call is read-only, a function that builds the audit event from the request
//     (events.go), and one that completes it from the response (outcome.go).
var (
	// Documents.
	ClusterGet            = reads("Cluster.Get", mayInTenant(access.Read), (*Server).get).reserves(documentMemory)
	ClusterList           = reads("Cluster.List", mayInTenant(access.Read), (*Server).list).reserves(wire.PageBytes)
	ClusterCheckSecret    = reads("Cluster.CheckSecret", mayInTenant(access.Verify), (*Server).checkSecret)
	ClusterIdentifySecret = reads("Cluster.IdentifySecret", mayInTenant(access.Verify), (*Server).identifySecret)
	ClusterRequest        = reads("Cluster.Request", mayInTenant(access.Read), (*Server).request)
	ClusterWrite          = changes("Cluster.Write", mayWrite, (*Server).write, writeEvent, writeOutcome).reserves(documentMemory).deniedWith(denyWrite).readsIf(isDryRun)
	peerWrite             = changes("Peer.Write", anyNode, (*Server).writeHere, writeEvent, writeOutcome)

	// Keys.
	ClusterExport           = changes("Cluster.Export", mayExport, (*Server).export, exportEvent, exportOutcome)
	peerExport              = changes("Peer.Export", anyNode, (*Server).exportHere, exportEvent, noOutcome)
	ClusterCheckKeys        = reads("Cluster.CheckKeys", mayInTenant(access.Read), (*Server).checkKeys)
	peerKeySet              = reads("Peer.KeySet", anyNode, (*Server).keySet)
	ClusterRekey            = leader("Rekey", may(access.Rotate), nodeHandler(Node.Rekey), rekeyEvent, rekeyOutcome)
	ClusterExportClusterKey = changes("Cluster.ExportClusterKey", may(access.Export), (*Server).exportClusterKey, clusterKeyExportEvent, noOutcome).readsIf(always)
	peerClusterKey          = changes("Peer.ClusterKey", anyNode, (*Server).clusterKey, clusterKeyEvent, noOutcome)

	// Cluster health.
	ClusterHealth    = reads("Cluster.Health", mayInTenant(access.Health), (*Server).health)
	ClusterStatus    = reads("Cluster.Status", mayNow(access.Status), (*Server).status)
	ClusterAddresses = reads("Cluster.Addresses", mayInTenant(access.Health), (*Server).addresses)
	ClusterRoster    = reads("Cluster.Roster", mayNow(access.Status), (*Server).roster)
	peerProgress     = reads("Peer.Progress", anyNode, (*Server).progressHere)
	peerLastReports  = reads("Peer.LastReports", anyNode, (*Server).lastReportsHere)
	peerReady        = reads("Peer.Ready", anyNode, (*Server).readyHere)
	peerReadIndex    = reads("Peer.ReadIndex", anyNode, (*Server).readIndexHere)
	ClusterCheck     = changes("Cluster.Check", mayNow(access.Inspect), (*Server).check, checkEvent, noOutcome).readsIf(always) // even with repairs, the result is only a report
	peerCheck        = reads("Peer.Check", anyNode, (*Server).checkHere)                                                        // any repairs are logged by the Cluster.Check call
	peerDigest       = reads("Peer.Digest", anyNode, (*Server).digest)

	// Members.
	ClusterEnrol         = changes("Cluster.Enrol", may(access.Members), (*Server).enrol, enrolEvent, enrolOutcome)
	peerEnrol            = changes("Peer.Enrol", anyNode, nodeHandler(Node.Enrol), enrolEvent, enrolOutcome)
	ClusterAdmit         = leader("Admit", may(access.Members, access.Grant), (*Server).admitHere, admitEvent, noOutcome)
	PeerJoin             = changes("Peer.Join", anyNode, (*Server).join, admitEvent, noOutcome)
	ClusterPromote       = leader("Promote", may(access.Members), (*Server).promoteHere, promoteEvent, promoteOutcome)
	ClusterTransfer      = leader("Transfer", may(access.Members), nodeHandler(Node.Transfer), transferEvent, transferOutcome)
	ClusterRemove        = changes("Cluster.Remove", may(access.Members), (*Server).remove, removeEvent, removeOutcome)
	peerRemove           = changes("Peer.Remove", anyNode, (*Server).removeHere, removeEvent, removeOutcome)
	ClusterLeave         = changes("Cluster.Leave", may(access.Members), (*Server).leave, leaveEvent, removeOutcome)
	ClusterSetAutoremove = changes("Cluster.SetAutoremove", may(access.Status), (*Server).setAutoremove, autoremoveEvent, autoremoveOutcome).readsIf(keepsAutoremove)
	peerSetAutoremove    = changes("Peer.SetAutoremove", anyNode, (*Server).setAutoremoveHere, autoremoveEvent, autoremoveOutcome)

	// Mirrors, and waiting for a change to take effect.
	ClusterMirrors = reads("Cluster.Mirrors", mayNow(access.Status), (*Server).listMirrors).reserves(wire.PageBytes)
	ClusterWait    = reads("Cluster.Wait", mayInTenant(access.Read), (*Server).wait)
	peerMirrors    = reads("Peer.Mirrors", anyNode, (*Server).reportHere)

	ClusterDismissMirrors = changes("Cluster.DismissMirrors", mayNow(access.Members), (*Server).dismissMirrors, dismissEvent, dismissOutcome)
	peerDismissMirrors    = reads("Peer.DismissMirrors", anyNode, (*Server).dismissHere) // logged by the Cluster.DismissMirrors call

	// The last reported use of clients.
	ClusterUsage = reads("Cluster.Usage", mayInTenant(access.Read), (*Server).usage).reserves(wire.PageBytes)
	peerUsage    = reads("Peer.Usage", anyNode, (*Server).usageHere)

	// Cluster policy.
	ClusterPolicy = leader("Policy", mayInTenant(access.Read), nodeHandler(fullnode.Policy.Policy), policyEvent, policyOutcome).readsIf(keepsPolicy).
			ifLeaderIsOlder("cannot restrict who imports signing keys, so operators can still import them")

	// Tokens and certificates.
	ClusterListTokens  = reads("Cluster.ListTokens", may(access.Tokens), (*Server).listTokens).reserves(wire.PageBytes)
	ClusterCreateToken = changes("Cluster.CreateToken", may(access.Tokens), (*Server).createToken, createTokenEvent, tokenOutcome)
	peerCreateToken    = changes("Peer.CreateToken", anyNode, nodeHandler(Node.CreateToken), createTokenEvent, tokenRecordOutcome)
	ClusterRevokeToken = changes("Cluster.RevokeToken", may(access.Tokens), (*Server).revokeToken, revokeTokenEvent, tokenOutcome)
	peerRevokeToken    = changes("Peer.RevokeToken", anyNode, (*Server).revokeTokenHere, revokeTokenEvent, tokenRecordOutcome)
	ClusterCerts       = reads("Cluster.Certs", may(access.Certs), (*Server).certs).reserves(wire.PageBytes)
	ClusterRenew       = leader("Renew", mayInTenant(access.Renew), (*Server).renewHere, renewEvent, enrolOutcome)
	ClusterRevoke      = leader("Revoke", may(access.Certs), (*Server).revokeHere, revokeEvent, revokeOutcome)
	ClusterRotate      = leader("Rotate", may(access.Rotate), nodeHandler(Node.Rotate), rotateEvent, rotateOutcome).readsIf(keepsCA)

	// Trusts. Logins arrive without a certificate; see [Server.login].
	ClusterTrusts      = reads("Cluster.Trusts", may(access.Trusts), (*Server).listTrusts)
	ClusterCreateTrust = leader("CreateTrust", may(access.Grant), nodeHandler(fullnode.Trusts.CreateTrust), createTrustEvent, trustOutcome).ifLeaderIsOlder(noTrusts)
	ClusterDeleteTrust = leader("DeleteTrust", may(access.Trusts), nodeHandler(fullnode.Trusts.DeleteTrust), deleteTrustEvent, trustOutcome).ifLeaderIsOlder(noTrusts)
	ClusterTestTrust   = leader("TestTrust", may(access.Trusts), nodeHandler(fullnode.Trusts.TestTrust), nil, nil).ifLeaderIsOlder(noTrusts)
	peerLogin          = changes("Peer.Login", anyNode, nodeHandler(fullnode.Trusts.Login), loginEvent, noOutcome).ifLeaderIsOlder(noTrusts)

	// Change history.
	ClusterHistory = reads("Cluster.History", mayInTenant(access.Read), (*Server).history).reserves(pollMemory)
	peerHistory    = reads("Peer.History", anyNode, (*Server).historyHere)

	// Archives. Their content is sent over streams.
	ClusterAuthenticateArchive = reads("Cluster.AuthenticateArchive", mayReadOrSave, (*Server).authenticateArchive)
	ClusterArchives            = reads("Cluster.Archives", mayNow(access.Status), (*Server).archives)
	peerArchives               = reads("Peer.Archives", anyNode, (*Server).archivesHere)

	// Audit logs.
	ClusterAudit      = reads("Cluster.Audit", mayInTenant(access.Auditing), (*Server).audit).reserves(pollMemory)
	peerAudit         = reads("Peer.Audit", anyNode, (*Server).auditHere)
	ClusterAuditCheck = reads("Cluster.AuditCheck", may(access.Auditing), (*Server).auditCheck)
	peerAuditCheck    = reads("Peer.AuditCheck", anyNode, (*Server).auditCheckHere)
	peerCopyAudit     = reads("Peer.CopyAudit", anyNode, (*Server).copyAuditLog) // recorded as audit.handover once the member is removed
)

// peerPing lets a node send Peer.Ping, which [Calls] serves as a signal.
var peerPing = &Method[struct{}, struct{}]{Name: "Peer.Ping"}

const noTrusts = "does not support trusts"

// Streams holds every stream, by its name on the wire. The HTTP API uses the declarations of the apply
// and documents streams too. An apply needs only read permission, because it may be a diff.
var Streams = map[string]Stream{
	"snapshot":                    {may(access.Save), (*Server).sendSnapshot, snapshotEvent, serverSends},
	wire.StreamStaleSnapshot:      {may(access.Save), (*Server).sendStaleSnapshot, snapshotEvent, serverAccepts},
	"state":                       {mayFetchState, (*Server).sendState, stateEvent, serverReplies},
	wire.StreamRestore:            {mayNow(access.Restore), (*Server).receiveRestore, restoreEvent, clientSends},
	wire.StreamRestoreWithoutKeys: {mayNow(access.Restore), (*Server).receiveRestoreWithoutKeys, restoreEvent, serverAccepts},
	wire.StreamApply:              {mayInTenant(access.Read), (*Server).receiveManifests, applyEvent, serverAccepts},
	wire.StreamGuardedApply:       {mayInTenant(access.Read), (*Server).receiveManifests, applyEvent, serverAccepts},
	wire.StreamDocuments:          {mayInTenant(access.Read), (*Server).sendDocuments, nil, serverAccepts},
}

// Service names, which prefix the method names.
const (
	operators = "Cluster"
	nodes     = "Peer"
)

// right is the permission that a call or stream requires. It does not depend on the arguments, so that
// it can be checked before they are decoded.
type right struct {
	check   func(by access.Actor) error
	confirm bool // also confirm that the caller's certificate has not been revoked; see [Server.confirmCaller]
}

var (
	// anyNode is for the service Peer, which only nodes can call. A node that forwards a call has
	// checked the actor's right, and the leader checks it again.
	anyNode = right{check: func(access.Actor) error { return nil }}

	mayExport = right{check: checkAtSocket}

	// mayWrite admits writers, and registrars, which can only register clients.
	mayWrite = right{check: func(by access.Actor) error {
		if by.Role == access.Registrar {
			return nil
		}
		return access.Check(by, access.Write, by.Tenant)
	}}

	// mayReadOrSave admits readers, and backup jobs, which cannot read documents.
	mayReadOrSave = right{check: func(by access.Actor) error {
		if access.Check(by, access.Save, "") == nil {
			return nil
		}
		return access.Check(by, access.Read, by.Tenant)
	}}

	mayFetchState = right{check: func(by access.Actor) error {
		if by.Role != access.Node {
			return store.Errorf(store.CodeDenied, "only nodes may fetch the full state; to save an archive, run: cpctl snapshot save")
		}
		return nil
	}}
)

// may requires cluster-wide permissions.
func may(actions ...access.Action) right {
	return right{check: func(by access.Actor) error {
		for _, do := range actions {
			if err := access.Check(by, do, ""); err != nil {
				return err
			}
		}
		return nil
	}}
}

// mayInTenant requires a permission in the actor's tenant, or cluster-wide if the actor has none.
func mayInTenant(do access.Action) right {
	return right{check: func(by access.Actor) error { return access.Check(by, do, by.Tenant) }}
}

// mayNow requires a cluster-wide permission, for calls that this node handles without the leader.
func mayNow(do access.Action) right { return right{check: may(do).check, confirm: true} }

// denyWrite names the permission that a write lacks.
func denyWrite(by access.Actor, req *mutation.Request) error {
	do, tenant := access.OfRequest(req)
	return access.Check(by, do, tenant)
}

// reads declares a call that is not audited.
func reads[A, R any](name string, may right, handle Handler[A, R]) *Method[A, R] {
	return changes(name, may, handle, nil, nil)
}

// changes declares a call that changes something or reveals a secret.
func changes[A, R any](name string, may right, handle Handler[A, R], event func(*A) audit.Event, outcome func(*audit.Event, R)) *Method[A, R] {
	m := &Method[A, R]{Name: name, may: may, handle: handle, event: event, outcome: outcome}
	Calls[name] = m
	return m
}

// leader declares a call that only the Raft leader handles. It has two methods: for example, the
// receiving node forwards Cluster.Transfer to the leader as Peer.Transfer.
func leader[A, R any](name string, may right, handle Handler[A, R], event func(*A) audit.Event, outcome func(*audit.Event, R)) *Method[A, R] {
	peer := changes(nodes+"."+name, anyNode, handle, event, outcome)
	forward := func(s *Server, ctx context.Context, by Caller, args A) (R, error) {
		return onLeader(ctx, s, by, peer, args)
	}
	m := changes(operators+"."+name, may, forward, event, outcome)
	m.peer = peer
	return m
}

// reserves sets the memory that the caller's quota is charged for the response.
func (c *Method[A, R]) reserves(bytes int) *Method[A, R] {
	c.response = bytes
	return c
}

// readsIf declares the arguments with which an audited call changes nothing; see [Method.MayChange].
func (c *Method[A, R]) readsIf(isRead func(*A) bool) *Method[A, R] {
	c.isRead = isRead
	return c
}

func always[A any](*A) bool                             { return true }
func isDryRun(r *mutation.Request) bool                 { return r.DryRun }
func keepsAutoremove(r *cluster.AutoremoveRequest) bool { return r.Set == nil }
func keepsPolicy(r *cluster.PolicyRequest) bool         { return r.Set == nil || r.DryRun }
func keepsCA(r *cluster.RotateRequest) bool             { return r.Look }

// deniedWith sets a function that derives a more precise denial from the arguments.
func (c *Method[A, R]) deniedWith(denial func(access.Actor, *A) error) *Method[A, R] {
	c.denial = denial
	return c
}

// ifLeaderIsOlder sets the end of the error message for a leader that does not know the call.
func (c *Method[A, R]) ifLeaderIsOlder(consequence string) *Method[A, R] {
	cmp.Or(c.peer, c).olderLeader = consequence
	return c
}

// nodeHandler adapts a method of [Node], or of an interface in package fullnode, to a [Handler].
func nodeHandler[N, A, R any](do func(N, context.Context, A, access.Actor) (R, error)) Handler[A, R] {
	return func(s *Server, ctx context.Context, by Caller, args A) (r R, err error) {
		node, ok := s.node.(N)
		if !ok {
			return r, store.Errorf(store.CodeRefused, "node %q does not support this command", s.node.Name())
		}
		return do(node, ctx, args, by.Actor)
	}
}
