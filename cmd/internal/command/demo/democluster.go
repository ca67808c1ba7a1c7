//go:build linux

package demo

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// demoCluster has the processes and the directory of a demo. All processes end with the thread
// that called its methods.
type demoCluster struct {
	dir     string
	nodes   []*demoNode
	running sync.WaitGroup // the processes of the nodes
	ended   chan demoEnd

	remover *exec.Cmd // removes dir if this process is killed
	alive   *os.File  // open in this process and in the nodes
}

type demoNode struct {
	name, dir string
	process   *exec.Cmd
}

// demoEnd is the end of a node's process.
type demoEnd struct {
	node  *demoNode
	ready bool // the node had started
}

// demoNodes is the number of nodes.
const demoNodes = 3

func (n *demoNode) socket() string { return "unix:" + filepath.Join(n.dir, "cpctl.sock") }

func (n *demoNode) log() string { return n.dir + ".log" }

// clientFile returns the path of the client that the demo changes.
func (n *demoNode) clientFile() string {
	return filepath.Join(n.dir, "data", "tenants", "acme", "clients", "web.json")
}

func (d *demoCluster) servers() []string {
	var all []string
	for _, n := range d.nodes {
		all = append(all, n.socket())
	}
	return all
}

// demoTempMax is the longest temporary directory, in bytes, in which the paths of sockets have
// at most the 107 bytes that Linux takes.
const demoTempMax = 75

// makeDir makes the directory. Its name is short, because it is read and typed.
func (d *demoCluster) makeDir() error {
	temp, err := filepath.Abs(os.TempDir())
	if err != nil || len(temp) > demoTempMax {
		temp = "/tmp"
	}
	for n := 1; ; n++ {
		dir := filepath.Join(temp, "cpctl-demo")
		if n > 1 {
			dir += fmt.Sprint(n)
		}
		err := os.Mkdir(dir, 0o700)
		if err == nil {
			d.dir, d.ended = dir, make(chan demoEnd, demoNodes)
			return d.startRemover()
		}
		if !errors.Is(err, fs.ErrExist) {
			return store.Errorf(store.CodeInternal, "no directory for the demo: %v", err).WithHint("choose another place: export TMPDIR=DIR")
		}
	}
}

// startRemover starts a shell that removes the directory if this process is killed. It waits
// until the nodes have ended, too. Without a shell, as in the image, there is none.
func (d *demoCluster) startRemover() error {
	in, alive, err := os.Pipe()
	if err != nil {
		return err
	}
	defer in.Close()
	d.alive = alive

	// It works from within the directory: another demo may have one of the same name by then.
	d.remover = exec.Command("sh", "-c", `read x; rm -rf ./* ./.[!.]*; rmdir "$1"`, "sh", d.dir)
	d.remover.Dir = d.dir
	d.remover.Stdin = in
	d.remover.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = d.remover.Start()
	if errors.Is(err, exec.ErrNotFound) {
		err = nil
	}
	return err
}

// end stops the nodes and removes the directory.
func (d *demoCluster) end() error {
	if d.dir == "" {
		return nil
	}
	for _, n := range d.nodes {
		if n.process != nil {
			n.process.Process.Kill()
		}
	}
	d.running.Wait()

	err := os.RemoveAll(d.dir)
	if d.remover != nil && d.remover.Process != nil {
		d.remover.Process.Kill()
		d.remover.Wait() // killed
	}
	return err
}

// command returns a command of this program with none of the user's settings.
func (d *demoCluster) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}

	c := exec.CommandContext(ctx, self, args...)
	c.Args[0] = "cpctl"
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true} // Ctrl-C is for this process alone
	c.Env = os.Environ()
	for _, flag := range slices.Concat(cli.EnvironmentFlags, daemon.NodeFlagNames) {
		c.Env = append(c.Env, cli.EnvVariable(flag)+"=")
	}
	c.Env = append(c.Env, "CPCTL_SERVER="+strings.Join(d.servers(), ","), "CPCTL_CONFIG="+filepath.Join(d.dir, "config.yaml"), "CPCTL_TIMEOUT=2m")
	return c, nil
}

// begin starts a command. The channel gets its result.
func (d *demoCluster) begin(ctx context.Context, args ...string) (<-chan error, error) {
	c, err := d.command(ctx, args...)
	if err != nil {
		return nil, err
	}
	var said bytes.Buffer
	c.Stdout, c.Stderr = &said, &said
	if err := c.Start(); err != nil {
		return nil, err
	}

	done := make(chan error, 1)
	go func() {
		err := c.Wait()
		if err != nil {
			err = store.Errorf(store.CodeInternal, "cpctl %s: %v", strings.Join(args, " "), err).WithHint("%s", bytes.TrimSpace(said.Bytes()))
		}
		done <- err
	}()
	return done, nil
}

// start starts the nodes and creates the tenants.
func (d *demoCluster) start(ctx context.Context) error {
	for i := range demoNodes {
		name := fmt.Sprintf("n%d", i+1)
		n := &demoNode{name: name, dir: filepath.Join(d.dir, name)}
		d.nodes = append(d.nodes, n)
		ready, err := d.launch(ctx, n)
		if err != nil {
			return err
		}
		if !<-ready {
			return n.notStarted()
		}
	}

	for _, args := range [][]string{
		{"cluster", "health", "--wait"},
		{"tenant", "create", "acme", "--display-name", "Acme Inc."},
		{"tenant", "create", "globex", "--display-name", "Globex"},
		{"client", "create", "web", "-t", "acme", "--public", "--redirect-uri", "https://acme.example/cb"},
		{"client", "create", "batch", "-t", "globex", "--grant-type", "client_credentials", "-o", "name"},
		{"key", "rotate", "-t", "acme"},
	} {
		done, err := d.begin(ctx, args...)
		if err == nil {
			err = <-done
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// launch starts a node. The channel gets whether it became ready.
func (d *demoCluster) launch(ctx context.Context, n *demoNode) (<-chan bool, error) {
	args := []string{"node", "--data-dir", n.dir, "--name", n.name, "--listen", "127.0.0.1:0"}
	if n != d.nodes[0] {
		args = append(args, "--join", d.nodes[0].socket())
	}
	c, err := d.command(ctx, args...)
	if err != nil {
		return nil, err
	}
	c.ExtraFiles = []*os.File{d.alive}

	log, err := os.OpenFile(n.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	c.Stderr = log
	out, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, err
	}

	n.process = c
	ready := make(chan bool, 1)
	d.running.Go(func() {
		line, _ := bufio.NewReader(out).ReadString('\n') // "" if it ends before
		end := demoEnd{n, strings.HasPrefix(line, "ready: ")}
		ready <- end.ready
		c.Wait() // killed, or its log says why
		d.ended <- end
	})
	return ready, nil
}

// notStarted returns what the log of the node says, since the log is about to be removed.
func (n *demoNode) notStarted() error {
	said, _ := os.ReadFile(n.log())
	return store.Errorf(store.CodeInternal, "node %s did not start", n.name).WithHint("%s", bytes.TrimSpace(said))
}

// demoLook is the time between two looks at the files. More looks take a lot of a processor.
const demoLook = 5 * time.Millisecond

// watch sends each change in the files of the client, on any node. It returns when all nodes
// have the file.
func (d *demoCluster) watch(ctx context.Context, arrivals chan<- arrival) error {
	tick := time.NewTicker(demoLook)
	seen := make([][]byte, demoNodes)
	for slices.ContainsFunc(seen, func(b []byte) bool { return b == nil }) {
		for i, n := range d.nodes {
			seen[i], _ = os.ReadFile(n.clientFile()) // not there yet
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	go func() {
		defer tick.Stop()
		for ctx.Err() == nil {
			for i, n := range d.nodes {
				text, err := os.ReadFile(n.clientFile())
				if err != nil || bytes.Equal(text, seen[i]) {
					continue // unchanged, or deleted
				}
				select {
				case arrivals <- newArrival(n.name, seen[i], text):
				case <-ctx.Done():
				}
				seen[i] = text
			}
			<-tick.C
		}
	}()
	return nil
}

func newArrival(node string, before, after []byte) arrival {
	var client struct {
		Revision  uint64
		UpdatedAt time.Time `json:"updated_at"`
	}
	json.Unmarshal(after, &client) // the node wrote it
	return arrival{node, client.Revision, time.Since(client.UpdatedAt), firstNewLine(before, after)}
}

// killLeader kills the leader if the cluster can lose a node.
func (d *demoCluster) killLeader(ctx context.Context, c *rpc.Client) error {
	status, err := c.Status(ctx)
	if err != nil || status.CanLose == 0 {
		return err
	}
	for _, n := range d.nodes {
		if n.name == status.Leader {
			n.process.Process.Kill() // it is running
		}
	}
	return nil
}

// demoElection is how long a killed node waits for the others to elect before it starts again.
const demoElection = 10 * time.Second

// replace starts a killed node again, once the others continue, and says how long they needed.
func (d *demoCluster) replace(ctx context.Context, c *rpc.Client, n *demoNode) (string, error) {
	began := time.Now()
	waiting, cancel := context.WithTimeout(ctx, demoElection)
	defer cancel()

	told := n.name + " was killed, and the others are too few to continue. It starts again."
	h, err := c.Health(waiting, true)
	if err == nil && h.Ready {
		told = fmt.Sprintf("%s was killed. %s leads after %s, and %s starts again.", n.name, h.Leader, time.Since(began).Round(10*time.Millisecond), n.name)
	}
	_, err = d.launch(ctx, n)
	return told, err
}
