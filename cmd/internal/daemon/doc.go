// Package daemon is the process of "cpctl node". It opens a member of the cluster
// (package node), starts the server of package rpc for it, and stops both when it is
// told to or when the member cannot continue. It also handles joining a cluster,
// buffered output and signals.
//
// Packages node and rpc do not know each other; serve.go connects them. Begin reading
// at node.go, which defines the command, and then at Options.Run.
//
// The subpackages are the services of a node: api is the HTTP API, monitor serves health
// checks and metrics, web runs the HTTP servers, and backup saves periodic backups.
package daemon
