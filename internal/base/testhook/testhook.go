// Package testhook holds values that are constant in the program, but that tests in other
// packages may change before they start a node.
package testhook

// MinTrailingLogs is the minimum number of log entries that a node keeps after a snapshot.
// The simulation lowers it, so that a follower needs a snapshot after missing a few writes.
var MinTrailingLogs uint64 = 1024

// BeforeSyncs, if not nil, is called before the node in dir writes a term, a vote or a small batch of
// log entries. No lock is held, so the simulation can sleep for the duration of the write's syncs.
var BeforeSyncs func(dir string, syncs int)

// LogDisk, if not nil, returns the disk.FS on which the node in dir writes its Raft log, so that the
// simulation can make a write fail. This layer cannot import that type.
var LogDisk func(dir string) any

// DiskSpace, if not nil, replaces the measurement of the disk that holds dir.
var DiskSpace func(dir string) (free, total uint64)
