// Package raftlog implements Raft's log store and stable store on bbolt. It detects corruption
// and stops the process on the first failed write.
//
// Start reading at [Open] and [Store]. Two wrappers sit between Raft and the Store: [Cache] keeps
// recent entries in memory for replication, and [NewStableStore] makes votes crash-safe.
//
// Entries are first written to a journal (journal.go) and later moved to raft.db in batches
// (journalentries.go).
//
// The whole log is read at startup: Open validates the file structure (pages.go), and
// [Store.Verify] validates each entry's checksum (checksum.go). This takes half a second for
// 20,000 entries (BenchmarkOpenLog).
//
// The package does not interpret entries. Snapshots are stored by package raftsnap; the log only
// tracks the newest snapshot (snapshots.go).
package raftlog
