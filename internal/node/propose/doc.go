// Package propose appends commands to the Raft log and returns their outcomes.
//
// Callers build their commands concurrently, each with a timestamp from the queue. Commands enter
// the log in timestamp order, batched into entries. Start reading at [Proposer.Propose], which
// fills the queue, and [Proposer.Run], which drains it.
//
// The package neither interprets nor authorizes commands.
package propose
