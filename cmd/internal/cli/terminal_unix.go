//go:build unix

package cli

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// readSecret reads a line from a terminal without echo. It returns [io.EOF] for Ctrl-D, which term.ReadPassword
// ignores.
func readSecret(terminal *os.File) ([]byte, error) {
	fd := int(terminal.Fd())
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return nil, err
	}
	hidden := *before
	hidden.Lflag &^= unix.ECHO
	hidden.Lflag |= unix.ICANON | unix.ISIG
	hidden.Iflag |= unix.ICRNL
	if err := unix.IoctlSetTermios(fd, setTermios, &hidden); err != nil {
		return nil, err
	}
	defer unix.IoctlSetTermios(fd, setTermios, before)

	typed := make([]byte, 4096) // the longest line that a terminal accepts
	defer clear(typed)
	n, err := terminal.Read(typed)
	if err != nil {
		return nil, err
	}
	var line []byte
	for _, c := range typed[:n] {
		switch c {
		case '\n':
			return line, nil
		case '\b': // the backspace key of some terminals
			line = line[:max(len(line)-1, 0)]
		case '\r':
			continue
		default:
			line = append(line, c)
		}
	}
	return nil, io.EOF // only Ctrl-D delivers a line without its end
}

// discardInput drops what was typed on a terminal and has not been read.
func discardInput(fd int) {
	if state, err := unix.IoctlGetTermios(fd, getTermios); err == nil {
		_ = unix.IoctlSetTermios(fd, flushAndSetTermios, state) // fails only if the terminal is gone
	}
}
