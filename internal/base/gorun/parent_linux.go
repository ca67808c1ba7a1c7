//go:build !cpctl_portable

package gorun

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// parentCommand returns the parent's command line without this program's own arguments. It is empty if
// it cannot be read.
func parentCommand() []string {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", os.Getppid()))
	if err != nil {
		return nil
	}
	words := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	return words[:max(0, len(words)-len(os.Args)+1)]
}

// stopWithParent arranges for SIGTERM when the parent exits.
func stopWithParent() {
	unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM), 0, 0, 0) // fails for invalid signals only
}

// ChildAttr returns the attributes for a child process that Ctrl-C does not reach, and that is killed
// when the thread that started it exits.
func ChildAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
