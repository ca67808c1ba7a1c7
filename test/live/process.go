package live

import (
	"os"
	"os/exec"
	"syscall"
)

// process is a started cpctl process.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}    // closed when the process has exited
	state  *os.ProcessState // state and cmd are nil for a simulated node
	code   int              // the exit code, or -1 after a signal
	signal func(os.Signal) error
}

// launch starts a process that is killed when this one exits, even after a
// panic. The process inherits the thread's network namespace.
func (th thread) launch(c *exec.Cmd) (*process, error) {
	if c.SysProcAttr == nil {
		c.SysProcAttr = &syscall.SysProcAttr{}
	}
	killWithThread(c.SysProcAttr)
	p := &process{cmd: c, exited: make(chan struct{})}
	if err := th.do(c.Start); err != nil {
		return nil, err
	}
	p.signal = c.Process.Signal
	go func() {
		c.Wait() // ProcessState has the result
		p.state, p.code = c.ProcessState, c.ProcessState.ExitCode()
		close(p.exited)
	}()
	return p, nil
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}
