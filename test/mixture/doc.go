// Package mixture injects random, overlapping faults into a cluster under load, and checks
// every response that the clients got. It is for tests only.
//
// A run consists of parts. Each part creates a tenant, starts clients that read and write
// its documents, injects up to five faults, and then repairs the cluster. After that it
// checks that:
//
//   - every acknowledged write took effect exactly once ([load.Ledger]),
//   - the history of each document is linearizable (package histories), and
//   - all nodes have the same digests and files.
//
// If a check fails, the test log lists the faults and names the file with the history.
//
// test/cluster runs the mixture against real processes, and test/sim runs it in simulated
// time. Start reading at [Mixture.Run]. The faults are listed in faults.go.
package mixture
