// Package ballast makes garbage collection less frequent in a server with a small heap.
//
// A request leaves about 10 KiB of garbage, so a small heap would be collected after every few hundred
// requests. The ballast is never written, so only the additional garbage is resident. Unlike a higher GOGC,
// it does not multiply a large heap.
package ballast

import (
	"os"
	"sync"
)

const size = 16 << 20

var ballast = sync.OnceValue(func() []byte { return make([]byte, size) })

// Allocate allocates the ballast for the life of the process, unless the operator has configured the
// garbage collector. Call it at startup.
func Allocate() {
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		ballast()
	}
}
