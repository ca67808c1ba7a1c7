// Package restore replaces the state of a running cluster with the contents of an archive.
//
// Tenants, clients, scopes and keys are replaced atomically, at one revision on all nodes. The
// documents that differ are uploaded through the log into a staging area (the stage) while other
// writes continue. Then writes pause briefly, and a single command commits the staged documents.
// Start reading at [Restorer.Restore]; upload.go implements the staging and the commit.
//
// Keys, secrets and registration access tokens that were revoked after the archive was saved stay
// revoked. revokedFilter edits the archived documents accordingly, including for revocations that
// happen during the upload.
//
// raft.Restore is never used: it changes the leader's state first, so a leader that is partitioned
// at that moment can diverge from its followers.
//
// Before each restore, a [Keeper] saves the state to before/ in the data directory, so that an
// operator can undo a mistaken restore. [Deletions] does the same in deleted/ for requests that
// delete tenants.
//
// Package recovery creates a new cluster from an archive, and package check repairs a single node.
package restore
