// Package ballast makes garbage collection less frequent in a server with a small heap.
//
// A request leaves about 10 KiB of garbage, so a small heap would be collected after every few hundred
// requests. The ballast is never written, so only the additional garbage is resident. Unlike a higher GOGC,
// it does not multiply a large heap.
package ballast

import (
	"os"
	"runtime/debug"
	"sync"
)

const (
	size = 16 << 20

	// minMemoryLimit is the lowest memory limit that has room for the ballast. The ballast counts toward the
	// limit, so a heap that is close to it would be collected more often instead.
	minMemoryLimit = 1 << 30
)

var ballast = sync.OnceValue(func() []byte { return make([]byte, size) })

// Allocate allocates the ballast for the life of the process, unless the operator has configured the
// garbage collector or memory is scarce. Call it at startup, after the runtime's memory limit is set.
func Allocate() {
	configured := os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != ""
	if !configured && debug.SetMemoryLimit(-1) >= minMemoryLimit {
		ballast()
	}
}
