// Package level raises the cluster level, which determines the fields, values and kinds of
// log entries that are allowed. A cluster starts at level 1. The leader raises the cluster level
// only when every member supports the new one, because a node stops at an entry that it cannot
// read.
//
// Start reading at [Raiser.Raise]. Package complete determines which level a request needs.
package level
