// Package node implements "cpctl node", which runs a cluster member (package member), and may first join a
// cluster. Start reading at node.go, which defines the command, and continue with [Options.Run].
//
// Package api is the node's HTTP API, and package backup saves its scheduled backups.
package node
