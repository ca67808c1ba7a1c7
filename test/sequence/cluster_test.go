//go:build integration

package sequence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/test/live"
)

const (
	// clusterSize allows for a leader and a follower that forwards requests to it.
	clusterSize = 2

	// writesPerCluster is how many writes a cluster takes before it is replaced, because its
	// growing request and certificate records slow down every save. A new cluster also starts at
	// the lowest feature level again.
	writesPerCluster = 250

	// commandTimeout ends a command that retries forever.
	commandTimeout = "30s"
)

// cluster runs the command sequences of one test, one after the other. Each sequence uses its
// own tenant slugs, keys and secrets, so earlier sequences do not affect it.
type cluster struct {
	*live.Cluster
	t *testing.T

	addresses []string // addresses of the nodes' TLS ports
	public    []string // addresses of the nodes' discovery and registration ports
	transport *http.Transport

	worlds, writes int
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t}
	c.transport = &http.Transport{DialContext: c.dial}
	t.Cleanup(c.transport.CloseIdleConnections)
	c.restart()
	return c
}

// restart replaces the cluster with an empty one.
func (c *cluster) restart() {
	if c.Cluster != nil {
		c.transport.CloseIdleConnections()
		for _, n := range c.Nodes {
			n.Kill()
		}
		c.Nodes = nil
		c.must(os.RemoveAll(c.Dir))
	}

	c.Cluster, c.addresses, c.public, c.writes = live.New(c.t), nil, nil, 0
	for range clusterSize {
		n := c.Add("--public", "127.0.0.1:0", "--public-proxy", "127.0.0.1")
		if *program != "" {
			n.Wrap = []string{"sh", "-c", `shift; exec "$0" "$@"`, *program}
		}
	}
	c.Found()
	status := c.Status()
	for _, n := range c.Nodes {
		for _, member := range status.Nodes {
			if member.Name == n.Name {
				c.addresses = append(c.addresses, member.Address)
			}
		}
		c.public = append(c.public, n.HTTP("public HTTP"))
	}
	c.mustRun("snapshot", "save", c.emptyArchive())
}

// emptyArchive is the path of an archive without any tenant.
func (c *cluster) emptyArchive() string { return filepath.Join(c.Dir, "empty.tgz") }

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// A result is the outcome of a command or an HTTP request.
type result struct {
	code           int // exit code or HTTP status
	stdout, stderr string
	etag           string // set only for an HTTP response
}

func (r result) ok() bool       { return r.code == 0 || r.code/100 == 2 }
func (r result) output() string { return r.stdout + r.stderr }
func (r result) String() string {
	return fmt.Sprintf("status %d: %s", r.code, strings.TrimSpace(r.output()))
}

// run runs cpctl. Without -program it does so in this process, which is several times faster.
func (c *cluster) run(stdin string, args ...string) result {
	var stdout, stderr bytes.Buffer
	args = append([]string{args[0], "--timeout", commandTimeout}, args[1:]...)

	if *program != "" {
		p := exec.Command(*program, args...)
		p.Env, p.Stdin, p.Stdout, p.Stderr = live.Environ(c.Dir), strings.NewReader(stdin), &stdout, &stderr
		var exit *exec.ExitError
		if err := p.Run(); !errors.As(err, &exit) {
			c.must(err)
		}
		return result{code: p.ProcessState.ExitCode(), stdout: stdout.String(), stderr: stderr.String()}
	}

	env := *system
	env.In, env.Out, env.Err = strings.NewReader(stdin), &stdout, &stderr
	env.System = c.Dir
	env.Getenv = func(name string) string { return map[string]string{"HOME": c.Dir}[name] }
	code := cmd.Main(&env, args)
	return result{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

// system is the environment of commands: real connections, but no terminal and no local node.
var system = &cmd.Env{Dial: cmd.System().Dial}

// mustRun runs a command as an administrator, outside of any sequence.
func (c *cluster) mustRun(args ...string) {
	c.t.Helper()
	if r := c.run("", append(args, "--data-dir", c.Nodes[0].Dir)...); !r.ok() {
		c.t.Fatalf("cpctl %s: %s", strings.Join(args, " "), r)
	}
}

// dial connects to a node's socket if the host is the node's name, and otherwise by TCP.
func (c *cluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for _, n := range c.Nodes {
		if address == n.Name+":80" {
			network, address = "unix", filepath.Join(n.Dir, "cpctl.sock")
		}
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// send sends an HTTP request. Headers have the form "Name: value".
func (c *cluster) send(method, url, body string, headers []string) result {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	c.must(err)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	resp, err := (&http.Client{Transport: c.transport, Timeout: live.Patience}).Do(req)
	c.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	c.must(err)
	return result{code: resp.StatusCode, stdout: string(text), etag: resp.Header.Get("ETag")}
}
