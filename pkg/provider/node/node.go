//go:build linux || darwin

// Package node runs a temporary cpctl node, for demos and for the tests of a provider. It starts
// cpctl processes by re-executing the current program under the name "cpctl"; see [Main].
//
// Importing it links all of cpctl into the program, so a production server should not.
package node

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/internal/base/gorun"
	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Main runs cpctl and exits if the program was invoked as "cpctl". Otherwise it returns. Call it at
// the start of main or TestMain.
func Main() {
	if invokedAsCpctl() {
		os.Exit(cmd.Main(cmd.System(), os.Args[1:]))
	}
}

func invokedAsCpctl() bool { return filepath.Base(os.Args[0]) == "cpctl" }

// Foreground lets a program that "go run" started clean up before it exits: Ctrl-C goes only to the
// program, and the program gets SIGTERM if "go run" is killed. Call restore before exiting.
func Foreground() (restore func()) {
	if _, byGoRun := gorun.Command(); byGoRun {
		return gorun.TakeTerminal()
	}
	return func() {}
}

// Node is a single-node cluster that keeps all its files in one directory.
type Node struct {
	Dir string    // also contains a "cpctl" executable
	all []process // the first is the node
}

type process struct {
	*exec.Cmd
	ended chan struct{}
}

func (p process) kill() {
	p.Process.Kill()
	<-p.ended
}

// tempMax is the maximum length of the temporary directory's path. It keeps the socket path within
// the system's limit.
const tempMax = platform.MaxSocketPath - 37

// Start creates a single-node cluster that listens only on the loopback interface. The flags are
// passed to "cpctl node".
//
// For a member inside the test's own process, see package
// [github.com/cpctl/cpctl/pkg/embedded/embeddedtest].
func Start(flags ...string) (_ *Node, err error) {
	if invokedAsCpctl() { // another Start has run this program, and it would run itself forever
		return nil, errors.New("this program was started as cpctl: call node.Main at the start of main or TestMain")
	}
	n := &Node{}
	temp := os.TempDir()
	if len(temp) > tempMax {
		temp = "/tmp"
	}
	if n.Dir, err = os.MkdirTemp(temp, "cpctl-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Remove())
		}
	}()
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := os.Symlink(self, filepath.Join(n.Dir, "cpctl")); err != nil {
		return nil, err
	}
	err = n.start("ready: ", append([]string{"node", "--data-dir", n.dataDir(), "--listen", "127.0.0.1:0"}, flags...)...)
	return n, err
}

func (n *Node) dataDir() string { return filepath.Join(n.Dir, "n") }

// Server returns the node's address, in the form used by CPCTL_SERVER.
func (n *Node) Server() string { return "unix:" + filepath.Join(n.dataDir(), "cpctl.sock") }

// Files returns a reader for the node's published files.
func (n *Node) Files(ctx context.Context) (*reader.Reader, error) {
	files, err := reader.Open(n.dataDir())
	if err == nil {
		_, err = files.Changed(ctx, reader.Marker{}) // wait until the node has verified its files
	}
	return files, err
}

// KeyDir returns the directory to which [Node.ExportKeys] writes the signing keys.
func (n *Node) KeyDir() string { return filepath.Join(n.Dir, "keys") }

// ExportKeys exports the active keys.
func (n *Node) ExportKeys() error {
	_, err := n.Cpctl("key", "export", "--all", "--out-dir", n.KeyDir())
	return err
}

// FollowKeys exports the active keys now and after each change.
func (n *Node) FollowKeys() error {
	if err := n.ExportKeys(); err != nil {
		return err
	}
	return n.start("", "key", "export", "--all", "--out-dir", n.KeyDir(), "--follow")
}

// Cpctl runs a command and returns its output.
func (n *Node) Cpctl(args ...string) (string, error) {
	c := n.command(args...)
	var stderr bytes.Buffer
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("cpctl %s: %w\n%s", strings.Join(args, " "), err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), err
}

// Log returns the node's log output.
func (n *Node) Log() (string, error) {
	b, err := os.ReadFile(filepath.Join(n.Dir, "node.log"))
	return string(b), err
}

// Stop kills the node but keeps its files.
func (n *Node) Stop() { n.all[0].kill() }

// Remove kills all processes and removes the directory.
func (n *Node) Remove() error {
	for _, p := range n.all {
		p.kill()
	}
	return os.RemoveAll(n.Dir)
}

// start starts a long-running command. Unless ready is empty, it waits for the first line of output
// and checks that it begins with ready.
func (n *Node) start(ready string, args ...string) error {
	c := n.command(args...)
	log, err := os.OpenFile(filepath.Join(n.Dir, args[0]+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	c.Stderr = log
	out, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	p := process{c, make(chan struct{})}
	n.all = append(n.all, p)
	go func() {
		c.Process.Wait() // the process was killed, or it logged why it exited
		close(p.ended)
	}()
	if ready == "" {
		return nil
	}
	if line, _ := bufio.NewReader(out).ReadString('\n'); !strings.HasPrefix(line, ready) {
		stderr, _ := os.ReadFile(log.Name())
		return fmt.Errorf("cpctl %s did not start:\n%s", strings.Join(args, " "), stderr)
	}
	return nil
}

// command returns a cpctl command that ignores the user's CPCTL_ variables and config file.
func (n *Node) command(args ...string) *exec.Cmd {
	c := exec.Command(filepath.Join(n.Dir, "cpctl"), args...)
	c.Dir = n.Dir
	c.Env = []string{"GORACE=atexit_sleep_ms=0"} // the race detector would otherwise delay each exit by a second
	c.Env = append(c.Env, slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "CPCTL_") })...)
	c.Env = append(c.Env, "CPCTL_SERVER="+n.Server(), "CPCTL_CONFIG="+filepath.Join(n.Dir, "config.yaml"), "CPCTL_TIMEOUT=2m")
	c.SysProcAttr = gorun.ChildAttr()
	return c
}
