//go:build unix

package ctrlc

import (
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"
)

// ignoredAtStart is read during initialization, because installing a handler hides that the signal was ignored.
var ignoredAtStart = signal.Ignored(os.Interrupt)

// Applies reports whether a SIGINT that arrives now counts as Ctrl-C: the process is in the foreground of its
// terminal, even if all of its streams are redirected, and its parent has not asked it to ignore the signal.
func Applies() bool {
	if ignoredAtStart {
		return false
	}
	descriptors := []int{unix.Stdin, unix.Stdout, unix.Stderr} // a chroot may lack /dev/tty
	if tty, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
		defer unix.Close(tty)
		descriptors = append(descriptors, tty)
	}
	own, _ := unix.Getpgid(0) // cannot fail for this process
	for _, fd := range descriptors {
		if foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && foreground == own {
			return true
		}
	}
	return false
}

// raise ends the process by SIGINT. It returns if that is impossible.
func raise() {
	// The kernel drops the signal for the first process of a container, and the Go runtime then exits with 2.
	if os.Getpid() == 1 {
		return
	}
	signal.Reset(os.Interrupt)
	if unix.Kill(os.Getpid(), unix.SIGINT) == nil {
		time.Sleep(5 * time.Second) // another thread may receive the signal, and this one must not exit first
	}
}
