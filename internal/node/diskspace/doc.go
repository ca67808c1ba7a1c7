// Package diskspace manages a node's disk space and disk errors. It keeps the log from filling the
// voters' disks ([Budget]), chooses where the node publishes its files ([ChooseFilesDir]), and adds
// hints to write errors ([Explain]). Start reading at [Budget.Charge].
//
// The log's disk is the one that holds raft/, which may differ from the one that holds data/. A
// full log disk stops the process, so part of it is reserved. A voter that is into its reserve
// counts as unavailable, and the leader rejects changes unless the other voters form a majority.
//
// The reserve is for writes that cannot be rejected: a new leader's first entries, entries already
// in flight, and deletions and revocations, which may use half of it. Snapshots and archives
// stop after the first quarter, or they could use up that half ([Budget.HasRoomForCopy]). The other half
// is only for the log, even if data/ shares the disk ([Budget.HasRoom]). The last quarter is
// for elections and node removals, so that a cluster with full disks can still be repaired
// ([Budget.HasRoomForEntries]). Even those leave a small amount free.
//
// The reserve need not cover bbolt's 16 MiB growth steps: they create a sparse region, and blocks
// are allocated only as pages are written. Nor need it absorb a burst of writes between two
// measurements, which matters on small disks: each command is charged its worst-case cost before
// it is proposed.
package diskspace
