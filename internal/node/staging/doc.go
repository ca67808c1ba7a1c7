// Package staging uploads a large set of documents into a staging area of the replicated state, so
// that one command can commit them atomically. The upload uses many small commands, interleaved
// with other writes.
//
// The state has only one stage. A caller takes the [Lock], opens a [Stage], puts the documents, and
// proposes the command that commits them.
package staging
