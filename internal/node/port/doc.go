// Package port manages a node's single TCP port, which serves Raft, RPCs, streams and enrollment.
// It controls who may connect and limits the number of connections (limits.go).
//
// [Mux] accepts connections and dispatches them by protocol. [Conns] dials other nodes and tracks
// open connections, so that they can be closed when a certificate is revoked.
//
// The caller decides which certificates are valid, through the TLS configuration and Conns.Check.
// The package does not implement any of the protocols.
//
// Start reading at Mux.handshake, which handles every inbound connection.
package port
