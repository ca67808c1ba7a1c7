// Package server handles the calls to a node: from local operators on the Unix socket, from
// operators and other nodes over TLS, and from newcomers, which are callers that have a join or
// login token but no certificate yet. It uses the node only through the [Node] interface and those
// of package fullnode, and does not depend on Raft.
//
// Start with calls.go, which declares each call and stream with its permission and audit event. A
// call passes through these files, which is also a good order to read them in:
//
//  1. server.go accepts the connection and authenticates the caller.
//  2. serve.go looks up the call, checks the caller's role, and runs it with the caller's timeout.
//  3. record.go writes to the audit log before and after the call.
//  4. The handler calls the node, or forwards the call to the leader; see onLeader in cluster.go.
//
// Handlers are grouped by subject: documents in read.go, members in members.go, and so on.
//
// # Limits
//
// No caller may exhaust a node's memory or lock others out. docs/reference/security.md has the limits
// that ordinary use can reach. These others matter only under attack:
//
//   - A handshake gets 5 seconds, a message 30 seconds, and an idle connection 2 minutes. Beyond 256
//     unfinished handshakes, a new one closes the oldest.
//   - Up to 64 connections can wait to log in, each with 5 seconds and 40 KiB per request.
//   - When all connections or watchers are in use, a tenant or trust can still have 16 connections and 8
//     watchers, out of an extra 256 and 128. Another 16 and 8 are reserved for admins without a trust.
//   - Requests in progress may use 16 MiB per identity, 128 MiB for all admins without a trust, and
//     128 MiB for all others.
//   - Changes that need a slow hash or a new RSA key run one per core, and so do secret checks. Each of
//     the two runs only one hash that needs more than 32 MiB. Tenants take turns.
//   - A certificate and its successors can be renewed 8 times within a tenth of its lifetime.
//
// The audit records of requests that change nothing are limited too, so that they cannot push out others:
//
//   - Refused connections and denied reads get one record per minute for each caller.
//   - Other denials, and the failed or ineffective requests of read-only roles, get [DeniedRate] for each
//     caller. Invalid tokens and JWTs share one such limit, and reused JWTs share another.
//   - The failed or ineffective requests of an operator who is bound to a tenant get ineffectiveRate,
//     unless the node has --audit-required.
package server
