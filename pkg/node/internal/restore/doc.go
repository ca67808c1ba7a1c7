// Package restore has an archive take the place of the state of a running cluster.
//
// Tenants, clients, scopes and keys become those of the archive, on all nodes at one revision or on none. The
// documents that differ go through the log into a stage, while others keep writing. Then writers wait for a
// moment, and one command switches the stage in. Begin reading at Restorer.Restore; upload has the second half.
//
// Keys, secrets and registration tokens that were revoked since the archive was saved stay revoked:
// revokedFilter edits the archived documents, and keeps doing so for revocations during the upload.
//
// raft.Restore is never called: it changes the leader first, and a leader that is cut off then can end with
// another state than its followers.
//
// A Keeper saves the state as it was before the last restores, in before/ of the data directory: an
// operator who restored the wrong archive restores one of these. Deletions does the same in deleted/
// for requests that delete tenants.
//
// A new cluster from an archive, and the repair of one node, are not done here.
package restore
