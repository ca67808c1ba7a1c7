// Package recovery implements "cpctl recover", for a cluster that has permanently lost a majority of
// its voters. The commands show which of the remaining data directories is best, what would be lost,
// and which commands to run next.
//
// Package node does the work of examining and changing the directories. Start reading at showPlan.
// The checks that can reject a recovery are in choose.
package recovery
