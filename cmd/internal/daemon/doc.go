// Package daemon implements the processes "cpctl node", "cpctl mirror" and "cpctl gate": their flags,
// signals and buffered output. A node runs a cluster member (package member), and may first join a
// cluster. A mirror runs package mirror, to which a gate adds package gateserver.
//
// Start reading at node.go, mirror.go or gate.go, which define the commands. For a node, continue with
// [Options.Run].
//
// The subpackages provide their services: api is the HTTP API, monitor serves health checks and
// metrics, web runs the HTTP servers, and backup saves scheduled backups.
package daemon
