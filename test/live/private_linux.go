package live

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// inPrivate is the environment variable that marks the process that [Privately]
// has started.
const inPrivate = "CPCTL_TEST_PRIVATE"

// Privately reruns the tests in a private mount namespace, if this process may
// create one. Their mounts are then invisible to other processes, and disappear
// when the tests exit. Call it first in TestMain.
func Privately() {
	if os.Getenv(runAsCpctl) != "" || os.Getenv(inPrivate) != "" || os.Geteuid() != 0 {
		return
	}
	c := exec.Command(Self(), os.Args[1:]...)
	c.Env = append(os.Environ(), inPrivate+"=1")
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	p, err := launches().launch(c)
	if errors.Is(err, syscall.EPERM) { // root in a container may lack permission; tests that need mounts will skip
		return
	}
	if err != nil {
		panic(err)
	}
	<-p.exited
	code := p.state.ExitCode()
	if code < 0 { // killed by a signal
		code = 2
	}
	os.Exit(code)
}

// Mounts reports whether tests may mount something.
func Mounts() bool { return os.Getenv(inPrivate) != "" }
