// Package simnet runs tests in simulated time, on a network in memory.
//
// [Run] starts a [testing/synctest] bubble. Its clock advances only when every goroutine
// of the test is blocked, so an election timeout costs no real time, and a busy machine
// cannot cause an election. Nodes whose data directories are below t.TempDir use the
// in-memory network automatically. Everything else is real: raft, TLS, bbolt and files.
// An RPC client or a command reaches their TLS ports with a context from [Context].
//
// A host is named after the last element of its data directory, such as "n1". The link
// from one host to another can be cut or slowed down, separately for each direction.
// Connections behave like TCP: data arrives in order, and data written while a link is cut
// arrives after the link is restored. Unlike TCP, a write does not block, except with
// [Network.SetBufferSize].
//
// # Limits
//
//   - Goroutine scheduling is not deterministic, so a seed does not reproduce a run exactly.
//   - Computation and disk I/O take no simulated time. A loop that never blocks stops the clock.
//   - A goroutine that waits for a [sync.Mutex] also stops the clock. A test hangs if the
//     holder of that mutex is waiting for time to pass. To find both goroutines, run the test
//     with a short -timeout and search the dump for "sync.Mutex.Lock". For this reason, tests
//     that block inside a disk write run in real time.
//   - Real sockets, child processes and signals do not work in a bubble.
//   - t.Run and t.Parallel must be called outside of [Run].
package simnet
