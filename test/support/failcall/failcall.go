//go:build linux && (amd64 || arm64)

// Package failcall makes a system call fail for one goroutine, as it would on an old kernel or an unusual file
// system. It uses a seccomp filter, which needs no privileges. The filter cannot be removed, so the goroutine keeps
// its thread until both end.
package failcall

import (
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// These are offsets in the kernel's struct seccomp_data.
const (
	callNumber     = 0
	fourthArgument = 16 + 3*8
)

// Statx makes statx return errno. With errno 0, the call succeeds but reports nothing.
func Statx(t *testing.T, errno unix.Errno) {
	install(t, errno, condition{callNumber, unix.SYS_STATX})
}

// Link makes the creation of hard links return errno.
func Link(t *testing.T, errno unix.Errno) {
	install(t, errno, condition{callNumber, unix.SYS_LINKAT})
}

// SharedMmap makes mmap return errno for shared maps. The Go runtime uses only private ones.
func SharedMmap(t *testing.T, errno unix.Errno) {
	install(t, errno, condition{callNumber, unix.SYS_MMAP}, condition{fourthArgument, unix.MAP_SHARED})
}

// A condition requires a value at an offset in struct seccomp_data.
type condition struct{ offset, value uint32 }

// install makes the calls that meet all conditions return errno.
func install(t *testing.T, errno unix.Errno, conditions ...condition) {
	t.Helper()
	var filter []unix.SockFilter
	for i, c := range conditions {
		toLast := uint8(2*(len(conditions)-i) - 1)
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: c.offset},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: c.value, Jf: toLast})
	}
	filter = append(filter,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Skipf("cannot prepare a seccomp filter: %v", err)
	}
	if _, _, err := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); err != 0 {
		t.Skipf("cannot install a seccomp filter: %v", err)
	}
}
