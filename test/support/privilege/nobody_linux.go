package privilege

import (
	"os"
	"runtime"
	"syscall"
	"testing"
)

// Drop runs work as a user who is subject to file modes: as nobody (65534) if the test runs as root, and
// otherwise as the test's own user. Goroutines that work starts keep their privileges.
func Drop(t testing.TB, work func()) {
	done := make(chan syscall.Errno, 1)
	go func() {
		defer close(done)
		runtime.LockOSThread() // the raw system call affects only this thread, which exits afterward
		if os.Geteuid() == 0 {
			const nobody, same = 65534, ^uintptr(0)
			if _, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, same, nobody, same); errno != 0 {
				done <- errno
				return
			}
		}
		work()
	}()
	if errno := <-done; errno != 0 {
		t.Skipf("root cannot act as another user here: %v", errno)
	}
}
