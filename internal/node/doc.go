// Package node runs one Raft member. It starts and stops the node's components, which are the
// packages below it, tracks leadership and serves reads. It is independent of the wire protocol:
// package member hands the node and its components to the RPC server.
//
// To run a member in your own program, use package [github.com/cpctl/cpctl/pkg/embedded]. To use
// your own Raft instead of this package, see [github.com/cpctl/cpctl/pkg/node/leader].
//
// A write takes these steps:
//
//  1. The server passes the request to Node.Writer on the leader.
//  2. write.Writer checks the caller's role, certificate and quota.
//  3. prepare.PendingRequest.Complete turns the request into a command, which host.Propose
//     passes to write.Writer.Propose.
//  4. propose.Proposer.Propose timestamps the command and batches it into a log entry.
//  5. Node.appendEntry submits the entry to Raft, which replicates it.
//  6. raftlog.Store.StoreLogs writes it to disk on each member.
//  7. fsm.FSM.ApplyBatch applies it on every member, once a majority has it on disk.
//  8. publish.Publisher.Publish updates the published files.
//  9. write.Writer returns the response, and [Node.WaitPublished] waits for the files.
//
// The node guards against three known issues in hashicorp/raft:
//
//   - Logs can diverge if a heartbeat changes the term while the node is storing entries
//     (https://github.com/hashicorp/raft/issues/695). Package transport passes such heartbeats
//     through Raft's main loop, so that the two cannot overlap.
//   - A leadership transfer can hang and block all writes
//     (https://github.com/hashicorp/raft/issues/696). Package leadership transfers only to a voter
//     that has caught up, and restarts Raft within the process if a transfer hangs.
//   - A follower can receive the same snapshot forever
//     (https://github.com/hashicorp/raft/issues/697). Package raftlog keeps the log free of gaps,
//     and the node restarts Raft after installing a snapshot that conflicts with the log.
//
// Start reading at [Open], which assembles the components.
package node
