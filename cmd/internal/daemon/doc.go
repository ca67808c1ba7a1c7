// Package daemon implements the "cpctl node" process. It opens a cluster member (package node), starts
// an RPC server for it (package rpc), and stops both on a signal or when the member fails. It also
// handles joining a cluster and buffers the process's output.
//
// Packages node and rpc do not import each other; serve.go connects them. Start reading at node.go,
// which defines the command, and continue with [Options.Run].
//
// The subpackages provide a node's services: api is the HTTP API, monitor serves health checks and
// metrics, web runs the HTTP servers, and backup saves scheduled backups.
package daemon
