// Package founding creates a new single-node cluster: its ID, CA, keys and first log command.
//
// Creation has two steps, with an election between them. [Begin] writes the node's identity and a
// [Record] of the cluster to the data directory. Once the node is leader, it commits the Record to
// the log and calls [End]. Start reading at [NewCluster].
package founding
