//go:build unix && !linux

package cli

import "golang.org/x/sys/unix"

// Requests of ioctl(2) for the settings of a terminal.
const (
	getTermios         = unix.TIOCGETA
	setTermios         = unix.TIOCSETA
	flushAndSetTermios = unix.TIOCSETAF
)
