// Package history records changes to documents: who made each change and when, and the document
// before and after it, without secrets.
//
// Each node keeps a [Record] in the history/ subdirectory of its data directory. The state machine
// passes the effect of each command to [Record.Add], which only queues it for a background writer.
// The history is not part of the replicated state and can have gaps, called holes, for example after
// the disk was full or the node installed a Raft snapshot. All nodes apply the same commands and
// write the same lines, so [Record.Fill] can fetch the missing ones from another node.
//
// A [Point] identifies a state by its revision and digest. Each line has the point after its
// command, and each file has the point at which it starts. A revision number can occur twice, as
// after "cpctl recover", and the digest then shows whether a line is on the timeline that led to the
// current state.
//
// Each change includes its tenant's UID, because a slug can be reused by another tenant.
// [Page.Restrict] uses the UID to hide the other tenant's changes, and [Baseline] attributes changes
// that were recorded without one.
//
// Start with [Change], then [Record], then [Page].
package history
