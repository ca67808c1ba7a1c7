// Package server handles the calls to a node: from local operators on the Unix socket, from
// operators and other nodes over TLS, and from newcomers, which are callers that have a join or
// login token but no certificate yet. It uses the node only through [local.Node], and does
// not depend on Raft.
//
// Start with calls.go, which declares each call and stream with its permission and audit event. A
// call passes through these files, which is also a good order to read them in:
//
//  1. server.go accepts the connection and authenticates the caller.
//  2. serve.go looks up the call, checks the caller's role, and runs it with the caller's timeout.
//  3. Package auditrecord writes to the audit log before and after the call.
//  4. The handler calls the node, or forwards the call to the leader with [local.OnLeader].
//
// Streams are handled here. The other parts of the server are the packages next to this one:
//
//	service/*      handles the calls, in one package for each subject
//	local          gives handlers this node, consistent reads, and calls to other members
//	wire           defines the wire format
//	auditrecord    writes the audit records of calls
//	quota          limits the resources of each caller
//	public         serves discovery, JWKS and client registration over HTTP
//	secretcheck    verifies client secrets against their hashes
//	restorereport  builds the response to a restore
//	feed           serves mirrors, with the protocol of package mirrorwire
//
// # Limits
//
// No caller may exhaust a node's memory, lock others out, or flood the audit log with requests that
// change nothing. docs/reference/security.md and docs/reference/audit.md list the limits.
package server
