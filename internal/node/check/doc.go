// Package check detects and repairs damage on a running node.
//
// All nodes apply the same log, so their states must be identical. A node whose state was corrupted
// in memory or on disk must not serve it. [Watcher] compares the node's state with the voters'. If
// the majority has a different state, the node stops serving its state and withdraws its
// published files until an operator requests a repair.
//
// [Checker] verifies every file of the node: published files against the state, and other files
// against their checksums. It can repair anything that the node can regenerate: published files,
// snapshots and markers. It cannot replace log entries, keys or certificates.
//
// Start reading at [Watcher.Run] and [Checker.Check].
package check
