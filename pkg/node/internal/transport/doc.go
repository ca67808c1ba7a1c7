// Package transport carries Raft RPCs between nodes. It extends Raft's network transport so that
// a returning follower, a slow link, a stalled disk or a vanished leader does not block a cluster
// that has a quorum.
//
// The package neither interprets entries nor tracks members. [Config] says how to reach and
// authenticate a node, and package port provides the connections.
//
// timings.go sets Raft's timeouts. logger.go forwards Raft's log to the node's log: routine
// messages are demoted to debug level, and failures to reach a peer are logged once a minute.
//
// Start reading at [Transport], which lists each difference from Raft's transport.
package transport
