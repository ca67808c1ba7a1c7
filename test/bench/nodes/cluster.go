// Package nodes runs cpctl clusters for benchmarks. Each node is a process with its
// own data directory and its own address in 127.0.0.0/8.
package nodes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// Cluster is a set of nodes under measurement.
type Cluster struct {
	Binary string   // path of cpctl
	Base   string   // parent of the data directories
	Logs   string   // directory for the nodes' logs
	Args   []string // extra flags for every node
	Files  string   // parent of the nodes' --files-dir; "" publishes in the data directories
	Nodes  []*Node

	// Wrapper is an optional command that runs each node, such as strace.
	Wrapper []string

	joined int // number of nodes ever added, so that no name is reused
}

// Node is a member of a Cluster. Process is from its most recent start.
type Node struct {
	*Process
	Name, Dir string
	Address   string // HOST:PORT for callers
	Files     string // parent of the published data/ directory
	Binary    string // replaces the cluster's binary at the next start, if set
	args      []string
	profiles  string // directory of the pprof sockets
}

// Profiled is a file in testdata that Build can overlay, so that nodes serve pprof.
const Profiled = "profile.go"

// Build compiles cpctl into the absolute directory base, overlaying the source files
// in replaced. The nodes log to the directory logs, or to base if it is empty.
func Build(base, logs string, replaced ...string) (*Cluster, error) {
	c := &Cluster{Binary: filepath.Join(base, "cpctl"), Base: base, Logs: logs}
	if logs == "" {
		c.Logs = base
	}
	if err := compile(".", c.Binary, replaced); err != nil {
		return nil, err
	}
	return c, nil
}

// BuildProvider compiles cpctl-provider into the absolute directory base, and returns its path.
func BuildProvider(base string) (string, error) {
	program := filepath.Join(base, "cpctl-provider")
	return program, compile("./cmd/cpctl-provider", program, nil)
}

// compile builds one of cpctl's main packages as the file program.
func compile(pkg, program string, replaced []string) error {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/cpctl/cpctl").Output()
	if err != nil {
		return fmt.Errorf("find the source of cpctl: %w", err)
	}
	root := strings.TrimSpace(string(out))
	overlay, err := writeOverlay(filepath.Dir(program), root, replaced)
	if err != nil {
		return err
	}
	build := exec.Command("go", "build", "-trimpath", "-overlay", overlay, "-o", program, pkg)
	build.Dir = root                                  // use cpctl's dependency versions, not those of the calling module
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // releases are also built without cgo
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", filepath.Base(program), err, out)
	}
	return nil
}

// writeOverlay writes the file for go build -overlay and returns its path.
func writeOverlay(base, root string, replaced []string) (string, error) {
	files := map[string]string{}
	for _, name := range replaced {
		files[filepath.Join(root, name)] = filepath.Join(root, "test/bench/nodes/testdata", filepath.Base(name))
	}
	b, err := json.Marshal(map[string]any{"Replace": files})
	if err != nil {
		return "", err
	}
	path := filepath.Join(base, "overlay.json")
	return path, os.WriteFile(path, b, 0o600)
}

// Server returns the node's socket address for rpc.Options and --server.
func (n *Node) Server() string { return "unix:" + filepath.Join(n.Dir, "cpctl.sock") }

// Client returns a client that tries the nodes in the given order.
func Client(nodes ...*Node) *rpc.Client {
	var servers []string
	for _, n := range nodes {
		servers = append(servers, n.Server())
	}
	return rpc.NewClient(rpc.Options{Servers: servers})
}

// Found bootstraps a cluster of count voters.
func (c *Cluster) Found(count int) error {
	for range count {
		if _, err := c.Join(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	return c.Whole(ctx)
}

// Join starts a new node and waits until it serves its socket. The first node
// bootstraps the cluster. The node gets args in addition to c.Args.
func (c *Cluster) Join(args ...string) (*Node, error) {
	c.joined++
	i := c.joined
	n := &Node{Name: fmt.Sprintf("n%d", i), Dir: filepath.Join(c.Base, fmt.Sprintf("n%d", i)), profiles: c.Base}
	n.Files = n.Dir
	n.args = append([]string{"node", "--data-dir", n.Dir, "--name", n.Name, "--listen", loopback.Host() + ":0"}, c.Args...)
	n.args = append(n.args, args...)
	if c.Files != "" {
		n.Files = filepath.Join(c.Files, n.Name)
		n.args = append(n.args, "--files-dir", n.Files)
	}
	if i > 1 {
		n.args = append(n.args, "--join", c.Nodes[0].Server())
	}
	c.Nodes = append(c.Nodes, n)
	return n, c.Start(n)
}

// Start starts a node and waits until it serves its socket.
func (c *Cluster) Start(n *Node) error {
	p, out, err := Launch(n.Name, filepath.Join(c.Logs, n.Name+".log"), []string{"CPCTL_PROFILE=" + n.profiles}, slices.Concat(c.Wrapper, []string{cmp.Or(n.Binary, c.Binary)}, n.args)...)
	if err != nil {
		return err
	}
	n.Process = p
	n.Address, err = p.readied(out)
	return err
}

// End kills all nodes.
func (c *Cluster) End() {
	for _, n := range c.Nodes {
		if n.Process != nil {
			n.End()
		}
	}
}

// Whole waits until every node is a voter, has caught up, and can serve writes.
func (c *Cluster) Whole(ctx context.Context) error {
	for _, n := range c.Nodes {
		one := Client(n)
		_, err := one.Health(ctx, true)
		one.Close()
		if err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	return c.Until(ctx, "the cluster is whole", func(st *cluster.Status) bool {
		return st.Leader != "" && len(st.Nodes) == len(c.Nodes) && !slices.ContainsFunc(st.Nodes, func(m cluster.NodeStatus) bool {
			return m.State != "alive" || m.Role == "non-voter" || m.Lag > 0
		})
	})
}

// Until polls the cluster status until holds returns true.
func (c *Cluster) Until(ctx context.Context, what string, holds func(*cluster.Status) bool) error {
	for {
		st, err := c.Status(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if holds(st) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not in time: %s: %+v", what, st.Nodes)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Status returns the cluster status from the first node that responds.
func (c *Cluster) Status(ctx context.Context) (*cluster.Status, error) {
	all := Client(c.Nodes...)
	defer all.Close()
	return all.Status(ctx)
}

// Leader waits until the cluster is healthy, and returns the leader and the other
// nodes.
func (c *Cluster) Leader(ctx context.Context) (leader *Node, others []*Node, err error) {
	if err := c.Whole(ctx); err != nil {
		return nil, nil, err
	}
	st, err := c.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range c.Nodes {
		if n.Name == st.Leader {
			leader = n
		} else {
			others = append(others, n)
		}
	}
	if leader == nil {
		return nil, nil, fmt.Errorf("node %q leads", st.Leader)
	}
	return leader, others, nil
}

// Size returns the total size in bytes of a file or subdirectory of the data
// directory.
func (n *Node) Size(name string) (sum int64) {
	filepath.WalkDir(filepath.Join(n.Dir, name), func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // the file was replaced during the walk
		}
		if info, err := d.Info(); err == nil && !d.IsDir() {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
