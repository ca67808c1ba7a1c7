// Package recovery rebuilds a cluster from surviving data directories or from an archive. It works
// only on the directories of stopped nodes.
//
// After a quorum is lost, [Survey] reads each remaining directory, [ChooseSurvivor] picks the one with the
// most complete log, and [Survivor.Recover] makes its node the only member of the cluster. Each
// recovery increments a counter called the cluster's generation. [Offline] creates a new cluster
// from an archive in an empty directory.
//
// The package neither starts nodes nor decides for the operator: it reports what each choice would
// lose. Start reading at [Survivor] and [Outlook].
package recovery
