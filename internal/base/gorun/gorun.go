//go:build linux || darwin

// Package gorun works around the signal handling of "go run" for programs started that way, and
// keeps their children from outliving them.
package gorun

import (
	"os"
	"os/signal"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Command returns the command that the user typed to start this program, such as "cpctl", "./cpctl"
// or "go run .". It detects "go run" from the parent's command line. In that case it also arranges
// for this process to get SIGTERM when the parent exits, because "go run" does not forward signals.
func Command() (words []string, byGoRun bool) {
	words = parentCommand()
	if len(words) < 3 || filepath.Base(words[0]) != "go" || !slices.Contains(words, "run") {
		return os.Args[:1:1], false
	}

	stopWithParent()
	words[0] = "go"
	return words, true
}

// TakeTerminal makes this process the terminal's foreground process group, so that Ctrl-C does not
// reach "go run", which would exit with status 1 regardless of the program's status. The returned
// function restores the previous group. Without a terminal, TakeTerminal does nothing.
func TakeTerminal() (giveBack func()) {
	group, err := unix.IoctlGetInt(0, unix.TIOCGPGRP)
	if err != nil || group != unix.Getpgrp() {
		return func() {}
	}

	// Ignore SIGTTOU, which stops a background process that changes the foreground group. Ignore
	// Ctrl-Z too: the shell waits for "go run" and would not notice that this process had stopped.
	signal.Ignore(unix.SIGTTOU, unix.SIGTSTP)
	if err := unix.Setpgid(0, 0); err != nil {
		return func() {}
	}
	unix.IoctlSetPointerInt(0, unix.TIOCSPGRP, unix.Getpgrp()) // the shell made the same call, so no error is expected
	return func() { unix.IoctlSetPointerInt(0, unix.TIOCSPGRP, group) }
}
