// Package plan computes the changes that make the state match a set of manifests: which documents
// to create, update and delete, how their fields differ, and the resulting documents, which are
// committed atomically in one sys.change.
//
// Start reading at [New]. The leader computes a [Plan] for every apply, and the CLI computes one
// when it works with an archive. The package is deterministic and does not use the log, a clock or
// randomness. Generated values, such as a new document's UID, come from a [Source].
package plan
