// Package recovery implements the commands "cpctl recover", for a cluster that has lost
// a majority of its voters for good. They show which of the remaining data directories
// is the best, what would be lost, and which commands to run next.
//
// Package node examines and changes the directories. Begin reading at showPlan. The
// refusals are in choose.
package recovery
