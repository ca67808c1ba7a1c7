// Package raftsnap stores Raft snapshots on disk. Each snapshot is a checksummed archive of the
// state, so corruption is detected before the state is used.
//
// Start reading at [Store], which lists, writes (sink.go) and reads (reader.go) snapshots.
// [Limited] wraps a Store and reserves disk space for the log.
//
// Package snapshot defines the archive format. Package raftlog tracks which snapshot precedes the
// log.
package raftsnap
