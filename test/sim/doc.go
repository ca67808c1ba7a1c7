// Package sim runs the fault mixture of package mixture in simulated time. It contains only
// tests.
//
//	go test -tags integration ./test/sim                                # a few seconds
//	CPCTL_TEST_LONG=1 go test -tags integration ./test/sim -v           # 30 seconds of CPU time
//	go test -tags integration ./test/sim -v -timeout 0 -duration 15m    # each test for as long as you like
//
// # Method
//
// A run consists of rounds. Each round starts a new cluster in a synctest bubble (see package
// simnet) and injects about 17 faults. Its seed determines the faults, the number of nodes,
// the network latency, the load, the raft timeouts and the snapshot settings. Timeouts also
// differ between the nodes, as if their clocks ran at different speeds.
//
// Each node is a [member.Member], as in "cpctl node", and clients use [rpc.Client]. In
// addition to the checks of package mixture, the simulation compares the state digests of
// the nodes at every log index that they expose.
//
// TestSimulatedMirrors runs rounds with mirrors, and checks their signals. Select it with
// -run Mirrors, and the rounds without mirrors with -run Faults. TestSimulatedWaitAll cuts mirrors
// off for hours, and checks that --wait-all never succeeds while one of them lacks the change.
//
// -run Regions selects the tests of three voters that are up to 230 ms apart, and -run SlowDisk
// selects those of slow disks. -run Rotations adds rekeys and CA rotations to the faults, and
// -run Operations lets each operation of a cluster be followed by a join and by both rotations.
// -run InterruptedJoin stops a join at each of its stages. -run FailingDisks adds failed writes of the
// log, nearly full disks and large entries.
//
// -run Revert returns members to earlier copies of their disks, and restarts those that exit. It checks
// that no member confirms a change that it lacks. In all other tests, a node may exit only because a write
// of its log was made to fail, so they show that other faults are never mistaken for a revert.
//
// A long run without mirrors fails unless each of these rare paths ran at least once:
//
//   - a follower installed a snapshot,
//   - a node restarted raft inside its process,
//   - the stage of an interrupted restore was dropped, and
//   - a leadership transfer got stuck until raft timed it out.
//
// # Failures
//
// A seed does not reproduce a run exactly, because goroutine scheduling and raft's timers are
// random. A failed round therefore saves its history, prints its faults, and prints a command
// that retries the seed. Set CPCTL_TEST_LOGS to a directory to keep the logs of the nodes too.
//
// # Limits
//
// A slow disk delays only terms, votes and small appends to the Raft log, and does so before the
// write. The writes themselves take no simulated time, so a node is killed only between them. A
// paused node sends and receives nothing, but its timers keep running.
//
// Only writes and syncs of the log's journal and tail file fail, not those of raft.db, and nothing
// that was written is lost. A node's disk only reports that it is nearly full. Power failures are
// covered by test/support/crash and test/faults. TestSwarm in internal/node/transport covers
// them too, and late messages, with many more faults per CPU hour, but without complete nodes.
//
// Rounds with mirrors have no restores, membership changes or clock offsets. Rounds with failing
// disks have no restores, membership changes or rolling restarts.
package sim
