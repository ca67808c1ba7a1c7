// Package node runs one Raft member. It starts and stops the node's components, which are the
// packages under internal/, tracks leadership and serves reads. It is independent of the wire
// protocol: package rpc calls it through an interface.
//
// A write takes these steps:
//
//  1. [Node.Write] receives the request on the leader.
//  2. write.Writer checks the caller's role, certificate and quota.
//  3. complete.PendingRequest.Complete turns the request into a command.
//  4. propose.Proposer.Propose timestamps the command and batches it into a log entry.
//  5. Node.appendEntry submits the entry to Raft, which replicates it.
//  6. raftlog.Store.StoreLogs writes it to disk on each member.
//  7. fsm.FSM.ApplyBatch applies it on every member, once a majority has it on disk.
//  8. publish.Publisher.Publish updates the published files.
//  9. write.Writer returns the response, and [Node.WaitPublished] waits for the files.
//
// Start reading at [Open], which assembles the components.
package node
