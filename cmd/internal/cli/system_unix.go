//go:build unix

package cli

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/cpctl/cpctl/pkg/store"
)

// This file has the platform-specific functions. system_windows.go is its counterpart.

// RestrictUmask sets the umask to 077 if e comes from [System]. This is only a precaution:
// files must be private under any umask, because other environments leave it unchanged.
func RestrictUmask(e *Env) {
	if e.ownsUmask {
		unix.Umask(0o077)
	}
}

// niceness is the priority of background work, see setpriority(2).
const niceness = 10

// LowerPriority lowers the priority of the process, so that a long command does not slow down
// a node on the same machine. Errors are ignored. On Linux each thread has its own
// priority, and new threads inherit it.
func LowerPriority() {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return
	}

	for _, t := range threads {
		id, err := strconv.Atoi(t.Name())
		if err != nil {
			continue
		}
		if priority, err := unix.Getpriority(unix.PRIO_PROCESS, id); err == nil && 20-priority < niceness { // the system call returns 20 minus the niceness
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, niceness)
		}
	}
}

// stopGracefully implements the signals of [newChild]. [exec.Cmd.Wait] does not return before c.Cancel
// does, so the grace period also covers the children of a shell that exits first.
func stopGracefully(c *exec.Cmd, ownGroup bool) {
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: ownGroup}
	send := func(s syscall.Signal) error {
		if ownGroup {
			return syscall.Kill(-c.Process.Pid, s)
		}
		return c.Process.Signal(s)
	}
	c.Cancel = func() error {
		const pollInterval = 10 * time.Millisecond
		if send(syscall.SIGTERM) != nil {
			return os.ErrProcessDone
		}
		for deadline := time.Now().Add(gracePeriod); time.Now().Before(deadline); time.Sleep(pollInterval) {
			if send(0) != nil { // all processes have exited
				return nil
			}
		}
		_ = send(syscall.SIGKILL) // fails only if they have just exited
		return nil
	}
}

func ownedByRoot(info os.FileInfo) bool { return info.Sys().(*syscall.Stat_t).Uid == 0 }

// ownerOf returns the user and the group of a file.
func ownerOf(info os.FileInfo) (uid, gid int) {
	st := info.Sys().(*syscall.Stat_t)
	return int(st.Uid), int(st.Gid)
}

// ReaderGone reports whether a descriptor is a pipe or socket without a reader. Linux reports such a pipe as POLLERR.
// It reports such a socket as POLLHUP, and so does macOS for both.
func ReaderGone(fd int) bool {
	state := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
	_, err := unix.Poll(state, 0)
	return err == nil && state[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}

// stdoutLostReason returns the reason why output to stdout would be lost, or "". If stdout was
// closed at startup, the Go runtime opens /dev/null in its place for reading and writing. The mode
// distinguishes this from a deliberate ">/dev/null", which the shell opens only for writing.
func stdoutLostReason() string {
	const stdout = 1
	if ReaderGone(stdout) {
		return "stdout is a broken pipe"
	}

	var is, null unix.Stat_t
	if unix.Fstat(stdout, &is) != nil || unix.Stat(os.DevNull, &null) != nil || is.Rdev != null.Rdev || is.Mode&unix.S_IFMT != unix.S_IFCHR {
		return ""
	}

	mode, err := unix.FcntlInt(stdout, unix.F_GETFL, 0)
	if err == nil && mode&unix.O_ACCMODE == unix.O_RDWR {
		return "stdout is closed"
	}
	return ""
}

// checkInheritedOutput returns an error unless the parent process has passed descriptor n for writing. It
// recognizes cpctl's own descriptors by their close-on-exec flag.
func checkInheritedOutput(n int) *store.Error {
	flags, err := unix.FcntlInt(uintptr(n), unix.F_GETFD, 0)
	if err != nil || flags&unix.FD_CLOEXEC != 0 {
		return Usagef("descriptor %d is not open", n)
	}
	mode, err := unix.FcntlInt(uintptr(n), unix.F_GETFL, 0)
	if err != nil || mode&unix.O_ACCMODE == unix.O_RDONLY {
		return Usagef("descriptor %d is not open for writing", n)
	}
	return nil
}

// isInheritedInput reports whether the parent process has passed descriptor n for reading.
func isInheritedInput(n int) bool {
	flags, err := unix.FcntlInt(uintptr(n), unix.F_GETFD, 0)
	if err != nil || flags&unix.FD_CLOEXEC != 0 {
		return false
	}
	mode, err := unix.FcntlInt(uintptr(n), unix.F_GETFL, 0)
	return err == nil && mode&unix.O_ACCMODE != unix.O_WRONLY
}

// duplicateOutput is like [duplicate], but first checks that the descriptor was passed for writing.
func duplicateOutput(n int, name string) (*os.File, error) {
	if err := checkInheritedOutput(n); err != nil {
		return nil, err
	}
	return duplicate(n, name)
}

// duplicate returns a copy of an inherited descriptor, so that closing the file leaves the original open.
func duplicate(n int, name string) (*os.File, error) {
	fd, err := unix.FcntlInt(uintptr(n), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// useDescriptor wraps an inherited file descriptor for a private key.
func useDescriptor(text string) (*PendingFile, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > 1<<20 {
		return nil, Usagef("--fd %q is not a valid file descriptor", text)
	}
	if n <= 2 {
		return nil, store.Errorf(store.CodeRefused, "refusing to write a private key to stdin, stdout or stderr").
			WithHint("use descriptor 3 or higher: umask 077; ... --fd 3 3>FILE")
	}

	if err := checkInheritedOutput(n); err != nil {
		return nil, err.WithHint("open it in the shell: umask 077; ... --fd %d %d>FILE", n, n)
	}
	if ReaderGone(n) {
		return nil, Usagef("descriptor %d is a broken pipe", n)
	}
	if term.IsTerminal(n) {
		return nil, store.Errorf(store.CodeRefused, "descriptor %d is a terminal; refusing to display a private key", n).
			WithHint("pass --out FILE, or a descriptor that is connected to the signing process")
	}
	if err := checkDescriptorPrivate(n); err != nil {
		return nil, err
	}

	return &PendingFile{File: os.NewFile(uintptr(n), "descriptor "+text), Path: "descriptor " + text, Direct: true}, nil
}

// checkDescriptorPrivate refuses a descriptor that would reveal the key to others: the
// stdout or stderr of this process, or a file that other users can read.
func checkDescriptorPrivate(n int) error {
	var st unix.Stat_t
	if err := unix.Fstat(n, &st); err != nil {
		return Usagef("descriptor %d: %v", n, err)
	}

	for _, std := range []int{1, 2} {
		var other unix.Stat_t
		if st.Mode&unix.S_IFMT != unix.S_IFCHR && unix.Fstat(std, &other) == nil && st.Dev == other.Dev && st.Ino == other.Ino {
			return store.Errorf(store.CodeRefused, "descriptor %d has the same destination as descriptor %d; refusing to write a private key there", n, std).
				WithHint("redirect the other descriptor: --fd %d %d>&1 >/dev/null", n, n)
		}
	}

	kind := st.Mode & unix.S_IFMT
	hasPath := kind == unix.S_IFREG || (kind == unix.S_IFIFO && !isAnonymousPipe(&st))
	if hasPath && st.Mode&0o077 != 0 {
		return store.Errorf(store.CodeRefused, "descriptor %d is a file with mode %04o, which other users can access", n, st.Mode&0o777).
			WithHint("create it with umask 077, or pass --out FILE")
	}
	return nil
}

// isAnonymousPipe reports whether a pipe has no path by which others could open it, so that its mode does not
// matter. macOS gives every such pipe the mode 0660. They are all on one device, which no named pipe is on.
func isAnonymousPipe(pipe *unix.Stat_t) bool {
	r, w, err := os.Pipe()
	if err != nil {
		return false
	}
	defer r.Close()
	defer w.Close()
	info, err := w.Stat()
	return err == nil && info.Sys().(*syscall.Stat_t).Dev == pipe.Dev
}
