// Package histories checks the operations that the clients of a cluster have
// recorded: each request with its response, and the times of both. It is for
// tests only.
//
// There are two complementary checkers:
//   - [Linearizable] uses porcupine to search for an order of one document's
//     operations that is consistent with their responses and their real-time
//     order. A write without a response may take effect at any time after it
//     was sent, or never.
//   - [Order] compares only times and revisions, across all documents. An
//     operation must reflect those that completed before it started.
//
// The ledger in package load is a third checker, which replays all writes in
// revision order.
package histories
