// Package faults tests durability under kill -9, power loss, damaged files and
// full disks. It checks that no acknowledged write is lost or applied twice, and
// that published files are complete and never go back to an older state.
//
// A trial is a cluster of processes under load, with the writers, the ledger
// and the file readers of package load. At each check the writers pause, and
// the ledger is compared with every node.
//
// Flags set the number of faults and the seed. With the defaults, each test
// takes less than a minute. A long run can be split into pieces with different
// seeds:
//
//	go test -tags integration ./test/faults -v -run Kills -timeout 60m -args -kills 250 -seed 1
//	go test -tags integration ./test/faults -v -run PowerLoss -timeout 60m -args -losses 50 -seed 1
//
// The seed determines the writes, the victims, and the number of acknowledged
// writes between faults. It does not control scheduling, so it reproduces a run
// only approximately.
//
// # Full and failing disks
//
// Other tests use small tmpfs mounts, loop devices, and errors injected with
// strace. They check that:
//   - If the Raft log cannot be written, the node exits at once with code 13
//     and names the file. No acknowledged write is lost.
//   - If the published files cannot be written, the node is degraded. It gives
//     up leadership, keeps serving reads, and repairs the files when it can.
//   - The leader rejects writes before a log's disk is full.
//   - No temporary files are left behind.
//
// The tests run in a private mount namespace. Those that mount something need
// root, and some need strace or mkfs.ext4; otherwise they are skipped.
package faults
