// Package slowhash limits the CPU time and memory that a node or a provider spends on the hashes of client
// secrets. A tenant can import a hash that takes seconds and 256 MiB to verify, so every slow hash that a
// request causes must go through a [Queue].
package slowhash

import (
	"context"
	"runtime"
	"runtime/metrics"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// largeMemory is the memory above which hashes are verified one at a time. The hashes that cpctl
// computes itself take 19 MiB.
const largeMemory = 32 << 20

// Queue runs slow hashes. Tenants take turns, so that the backlog of one does not delay the others.
type Queue struct{ small, large limit.Queue }

// New returns a queue that runs one large hash at a time, and a small one on each of the cores. Under a memory
// limit, it may run fewer; see [secrethash.Concurrency].
func New(cores int) *Queue {
	size := secrethash.Concurrency(cores)
	return &Queue{small: limit.Queue{Size: size, Share: size}, large: limit.Queue{Size: 1, Share: 1}}
}

// Run calls work when it is the tenant's turn. If ctx is done first, it returns ctx.Err(). hash is the
// hash that work verifies, or "" if work computes a new hash or something of similar cost.
func (q *Queue) Run(ctx context.Context, tenant, hash string, work func()) error {
	queue := &q.small
	if isLarge(hash) {
		queue = &q.large
	}
	leave, err := queue.Enter(ctx, tenant)
	if err != nil {
		return err
	}
	defer leave()

	before := allocatedBytes()
	work()
	// Work may have found its result in a cache, and a burst of such calls must not wait for one collection each.
	if allocatedBytes()-before > largeMemory {
		Reclaim(hash)
	}
	return nil
}

// Reclaim collects garbage if hash is large, so that the next verification reuses the memory instead of doubling
// the heap. [Queue.Run] calls it at the end. Work that verifies a hash more than once calls it in between.
func Reclaim(hash string) {
	if isLarge(hash) {
		runtime.GC()
	}
}

func isLarge(hash string) bool { return secrethash.Memory(hash) > largeMemory }

// allocatedBytes returns the total size of the process's heap allocations so far.
func allocatedBytes() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}
