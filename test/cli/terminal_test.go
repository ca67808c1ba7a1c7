//go:build linux

package cli_test

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"
)

// terminal implements the script command
//
//	terminal [-out|-narrow|-noecho] CODE TYPED cpctl args...
//
// It runs the command with stdin and stderr on a pseudo-terminal. -out puts stdout
// there too, and -narrow also limits it to 80 columns. At the first prompt, it types
// TYPED and Enter; with -noecho, it first waits for echo to be off. If TYPED has control
// keys, such as ^C, it types them and adds no Enter. An empty TYPED types nothing. The terminal's
// output becomes the script's stderr. CODE is an exit code, or the signal that ends the
// command, such as SIGINT. Like [status], it repeats a command whose --timeout was too short.
func terminal(ts *testscript.TestScript, neg bool, args []string) {
	option := ""
	if len(args) > 0 && strings.HasPrefix(args[0], "-") {
		option, args = args[0], args[1:]
	}
	if neg || len(args) < 3 {
		ts.Fatalf("usage: terminal [-out|-narrow|-noecho] CODE TYPED program args...")
	}
	runOnTerminal(ts, option, args)
}

func runOnTerminal(ts *testscript.TestScript, option string, args []string) {
	columns := uint16(200) // wide enough that messages do not wrap
	if option == "-narrow" {
		columns = 80
	}
	screen, tty, err := openTerminal(columns)
	ts.Check(err)
	defer screen.Close()
	cmd := command(ts, args[2:])
	var stdout strings.Builder
	cmd.Env = append(cmd.Env, "TERM=xterm")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, &stdout, tty
	if option == "-out" || option == "-narrow" {
		cmd.Stdout = tty
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true} // make stdin the controlling terminal, so that ^C works
	err = cmd.Start()
	tty.Close()
	ts.Check(err)
	hung := time.AfterFunc(patience, func() { cmd.Process.Kill() })
	defer hung.Stop()

	var text strings.Builder
	var shown sync.WaitGroup
	shown.Go(func() {
		typed, b := args[1] == "", make([]byte, 4096)
		for {
			n, err := screen.Read(b)
			text.Write(b[:n])
			if n > 0 && !typed && strings.HasSuffix(text.String(), " ") { // prompts end with a space
				typed = true
				if option == "-noecho" {
					silence(screen)
				}
				screen.WriteString(keys(args[1]))
			}
			if err != nil { // EIO: the other side of the terminal is closed
				return
			}
		}
	})
	code := strconv.Itoa(exitCode(ts, cmd.Wait()))
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		code = unix.SignalName(status.Signal())
	}
	shown.Wait()
	if state, err := unix.IoctlGetTermios(int(screen.Fd()), unix.TCGETS); err != nil || state.Lflag&unix.ECHO == 0 {
		ts.Fatalf("the terminal's echo is off after the command (error: %v)", err)
	}
	if code != args[0] && timedOut(cmd.ProcessState.ExitCode()) && doubleTimeout(args) {
		runOnTerminal(ts, option, args)
		return
	}
	ts.Stdout().Write([]byte(stdout.String()))
	ts.Stderr().Write([]byte(strings.ReplaceAll(text.String(), "\r\n", "\n")))
	if code != args[0] {
		ts.Fatalf("exit %s, want %s:\n%s", code, args[0], text.String())
	}
}

// silence waits until the terminal's echo is off. After a timeout it returns anyway,
// and the script fails because the secret is echoed.
func silence(screen *os.File) {
	over := time.After(patience)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		if t, err := unix.IoctlGetTermios(int(screen.Fd()), unix.TCGETS); err != nil || t.Lflag&unix.ECHO == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-over:
			return
		}
	}
}

func keys(typed string) string {
	if strings.Contains(typed, "^") {
		return strings.NewReplacer("^C", "\x03", "^D", "\x04", "^H", "\b", "^M", "\r").Replace(typed)
	}
	return typed + "\n"
}

// openTerminal opens a pseudo-terminal with 24 rows.
func openTerminal(columns uint16) (screen, tty *os.File, err error) {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a terminal: %w", err)
	}
	screen = os.NewFile(uintptr(fd), "/dev/ptmx")
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	err = errors.Join(err,
		unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0),
		unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}))
	if err == nil {
		tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err == nil {
		err = keepOutput(int(tty.Fd()))
	}
	if err != nil {
		screen.Close()
		return nil, nil, err
	}
	return screen, tty, nil
}

// keepOutput sets NOFLSH, so that the kernel does not discard the command's output on
// ^C.
func keepOutput(fd int) error {
	t, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return err
	}
	t.Lflag |= unix.NOFLSH
	return unix.IoctlSetTermios(fd, unix.TCSETS, t)
}
