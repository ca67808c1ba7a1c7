// Package clusterinfo reads the cluster's own metadata from a state: its ID, CA, certificates, members
// and encrypted secrets.
//
// All functions are read-only, and none checks that the state is current. Start reading at [ClusterInfo]
// and [Nodes].
package clusterinfo
