// Package load puts a cluster under load and checks that no acknowledged write
// is lost or applied twice. It is for tests only.
//
// Start reading at [Writers], which change documents concurrently, by RPC or
// with cpctl processes, and keep going while nodes are killed. A [Ledger]
// records their responses. [Ledger.Check] replays the acknowledged writes in
// revision order, and compares the result with the files of every node, with an
// archive and with the request table. Meanwhile, a [Reader] polls the published
// files of a node, and checks that they are complete and never go back to an
// older state.
//
// Violations are collected in [Findings]. Package histories checks
// linearizability.
package load
