//go:build !cpctl_portable

package freshness

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

const kernelBootIDFile = "/proc/sys/kernel/random/boot_id"

// clockBoottime is CLOCK_BOOTTIME, which package syscall does not define.
const clockBoottime = 7

// uptime returns the host's boot clock, or 0 if it cannot be read.
func uptime() time.Duration {
	var now syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0); errno != 0 {
		return 0
	}
	return time.Duration(now.Nano()) - namespaceOffset()
}

// namespaceOffset returns how far the boot clock of this process's time namespace is ahead of the
// host's.
var namespaceOffset = sync.OnceValue(func() time.Duration {
	b, _ := os.ReadFile("/proc/self/timens_offsets") // missing if the kernel has no time namespaces
	return parseOffset(string(b))
})

// parseOffset returns the offset of the boot clock in the format of time_namespaces(7).
func parseOffset(offsets string) time.Duration {
	for line := range strings.Lines(offsets) {
		var seconds, nanoseconds int64
		if _, err := fmt.Sscanf(line, "boottime %d %d", &seconds, &nanoseconds); err == nil {
			return time.Duration(seconds)*time.Second + time.Duration(nanoseconds)
		}
	}
	return 0
}
