// Package publish writes the state as plain files. It keeps data/ in sync with the newest
// [store.Image], and maintains two marker files: raft/committed records the newest state that this
// node has made visible, and data/.applied records the state that the files contain.
//
// The Raft log is the source of truth, and the state is never read back from the files: a crash
// between two file writes would leave half a change, on top of which the log would be replayed. The
// files therefore do not need to be synced. Package store defines the documents, and package fsm
// calls this package.
//
// Readers can rely on the following:
//
//   - A file is always complete. It is written in restore.tmp/ and then swapped with the old file
//     by renameat2(RENAME_EXCHANGE), or renamed if it is new. (On ext4, an exchange and an unlink
//     take a third as long as renaming over an existing file, which flushes the new file's data.)
//   - Files never revert to an older state. A single goroutine writes them, always from the newest
//     image. After a restart, it waits for an image that is at least as new as the files that were
//     written since the machine booted.
//   - A batch of changes is written tenant by tenant, in the order scopes, clients, JWKS, keyset,
//     tenant, followed by deletions in the reverse order. A directory with no documents left is
//     removed atomically by renaming it into restore.tmp/. If a tenant was deleted and recreated,
//     its old files are removed first, so that no reader sees the new tenant with the old tenant's
//     clients or keys.
//   - A change to many files (a restore, an installed Raft snapshot, a large repair) is written to
//     restore.tmp/ as a complete tree, verified against the image, and atomically exchanged with
//     data/. A reader that has the old data/ open can still read all of it for ten seconds. The old
//     tree is then deleted, starting with .applied, which signals a slow reader to reopen data/.
//   - If all paths of such a change are in one tenants/SLUG/, only that directory is written, verified
//     and exchanged, and .applied is in the state "intent" only during the exchange. A batch that only
//     deletes one tenant takes two renames, whatever its size; see tenant.go.
//   - Changes are published in order, so a small change waits for a large one that precedes it.
//   - On file systems that cannot move directories, files are renamed and deleted individually; see
//     inplace.go.
//   - If a file cannot be written, the rest of the batch still is, including its deletions. The
//     outdated file is removed if it could grant access that has been revoked.
//   - .applied is in the state "intent" during a batch and "done" after it. After a reboot, it keeps
//     the previous boot ID until the files have been verified, so readers do not use them.
//
// If .applied belongs to another cluster, [Open] fails (exit code 11), because the directory belongs
// to another node. If .applied is corrupt, all files are verified. Verification deletes unknown
// entries in data/, so Open refuses a directory that has no .applied and holds another program's files.
// Symbolic links are never followed. If there is not enough space for a second tree, the files are
// updated individually instead.
package publish
