// Package rpc implements the client for a node's RPC interface. The protocol is net/rpc with typed
// errors. Local operators use the node's Unix socket, and all other callers use TLS. Archives and
// manifests are streamed over the same socket or port.
//
// Start with [NewClient]. calls.go has a method for each call, and retry.go decides when to retry.
// The other parts are under internal/:
//
//	server        handles calls; created by NewServer
//	public        serves discovery, JWKS and client registration over HTTP
//	secretcheck   verifies client secrets against their hashes
//	wire          defines the wire format
//	quota         limits the resources of each caller
//	restorereport builds the response to a restore
//
// Package cluster defines the request and response types.
package rpc
