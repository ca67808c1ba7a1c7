// Package crash models what a crash or a power loss can leave on disk.
//
// A [Recorder] performs disk calls and records them. A [State] replays them,
// and tracks both what a process sees and what is durable. From a State, a test
// derives the trees that a restart could find: all changes, only the synced
// ones, or a random mix.
//
// The model guarantees less than ext4, xfs or btrfs. Syncing a file persists
// its content but not its directory entry. Syncing a directory persists its
// entries but not their content. Nothing else is certain to be durable, and
// each unsynced 512-byte sector may survive independently. Changes to the
// entries of one directory reach the disk in order, and renames are atomic.
package crash
