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
// # Mirrors
//
// [Mixture.RunMirrors] adds mirrors to a simulated cluster. An operator takes the place of the
// clients, and makes one change at a time with --wait. The faults in mirrorfaults.go hit the
// mirrors' processes, links, disks and files, clone their machines, and replace tenants, tokens
// and trusts. signals.go compares each signal with the files that a reader finds:
//
//   - a mirror that --wait counts has the change,
//   - files of age N have every change that is older than N, and
//   - the files of a mirror that is ready match its copy of the state.
//
// After a fault has damaged the files, the mirror has a few seconds to notice. At the end of a
// part, revocations must take effect even on a disk that is still full.
//
// [Mixture.RunWaitAll] uses the same mirrors to check --wait-all while they are cut off for hours.
//
// # Use
//
// test/cluster runs the mixture against real processes, and test/sim runs it in simulated
// time. Start reading at [Mixture.Run]. The faults are listed in faults.go.
package mixture
