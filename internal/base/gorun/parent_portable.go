//go:build darwin || (linux && cpctl_portable)

package gorun

import (
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// parentCommand returns the parent's command line without this program's own arguments. It is empty if
// it cannot be read. ps does not quote arguments, so one with spaces becomes several words.
func parentCommand() []string {
	line, err := exec.Command("ps", "-ww", "-o", "args=", "-p", strconv.Itoa(os.Getppid())).Output()
	if err != nil {
		return nil
	}
	words, own := strings.Fields(string(line)), strings.Fields(strings.Join(os.Args[1:], " "))
	return words[:max(0, len(words)-len(own))]
}

// stopWithParent arranges for SIGTERM within a second after the parent exits.
func stopWithParent() {
	parent := os.Getppid()
	go func() {
		for os.Getppid() == parent {
			time.Sleep(time.Second)
		}
		syscall.Kill(os.Getpid(), syscall.SIGTERM)
	}()
}

// ChildAttr returns the attributes for a child process that Ctrl-C does not reach, and that is killed
// when this process exits.
func ChildAttr() *syscall.SysProcAttr {
	group, _ := watchdog()
	return &syscall.SysProcAttr{Setpgid: true, Pgid: group}
}

// watchdog starts a shell in a new process group. The shell kills that group when its input is closed,
// which happens even if this process is killed. The input is returned only so that the garbage
// collector does not close it. Without a shell, group is 0, and each child gets an unwatched group.
var watchdog = sync.OnceValues(func() (group int, input io.Closer) {
	shell := exec.Command("/bin/sh", "-c", "read x; kill -s KILL 0")
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := shell.StdinPipe()
	if err != nil || shell.Start() != nil {
		return 0, nil
	}
	return shell.Process.Pid, input
})
