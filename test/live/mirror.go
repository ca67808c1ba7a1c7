package live

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
)

// Mirror is a "cpctl mirror" process. The embedded Node has its directory, log and flags, and the
// methods that stop, kill and pause it. In a cluster from [FoundApart], pass m.Node to the [Network].
type Mirror struct {
	*Node

	// Servers is the value of --server.
	Servers string

	// TokenFile is the value of --token-file.
	TokenFile string

	command  string // "mirror" or "gate"
	logStart int    // length of the log before the last start
}

// Address returns the HOST:PORT at which others reach a running node.
func (c *Cluster) Address(n *Node) string {
	c.t.Helper()
	for _, member := range c.StatusAt(n).Nodes {
		if member.Name == n.Name {
			return member.Address
		}
	}
	c.t.Fatalf("node %s is not a member", n.Name)
	return ""
}

// CAFingerprint returns the value of --ca-fingerprint for a node's cluster.
func (c *Cluster) CAFingerprint(n *Node) string {
	c.t.Helper()
	ca, err := os.ReadFile(filepath.Join(n.Dir, "tls", "ca.crt"))
	if err != nil {
		c.t.Fatal(err)
	}
	fingerprint, err := pki.Fingerprint(ca)
	if err != nil {
		c.t.Fatal(err)
	}
	return pki.FormatFingerprint(fingerprint)
}

// MirrorToken creates a mirror token and returns the path of its file. flags select the tenants and
// keys, as in "-t", "acme", "--signing-keys".
func (c *Cluster) MirrorToken(name string, flags ...string) string {
	c.t.Helper()
	path := filepath.Join(c.Dir, name+".token")
	c.Must(c.Servers(0), slices.Concat([]string{"token", "create", "--role", "mirror", "--name", name, "--out", path}, flags)...)
	return path
}

// AddMirror returns a mirror that has not been started. Its --server is the first running node. It
// is killed when the test ends.
func (c *Cluster) AddMirror(name, tokenFile string, flags ...string) *Mirror {
	c.t.Helper()
	n := &Node{Name: name, Dir: filepath.Join(c.Dir, name), Log: filepath.Join(c.Dir, name+".log"), Flags: flags, t: c.t, thread: launches()}
	if c.Net != nil {
		c.Net.join(n)
	}
	c.t.Cleanup(n.close)

	m := &Mirror{Node: n, TokenFile: tokenFile, command: "mirror"}
	if i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Running() && !n.paused }); i >= 0 {
		m.Servers = c.Address(c.Nodes[i])
	}
	return m
}

// StartMirror adds a mirror, starts it, and waits until it is ready.
func (c *Cluster) StartMirror(name, tokenFile string, flags ...string) *Mirror {
	c.t.Helper()
	m := c.AddMirror(name, tokenFile, flags...)
	m.Start()
	m.Ready()
	return m
}

// GateToken is like [Cluster.MirrorToken], for a gate.
func (c *Cluster) GateToken(name string, flags ...string) string {
	c.t.Helper()
	path := filepath.Join(c.Dir, name+".token")
	c.Must(c.Servers(0), slices.Concat([]string{"token", "create", "--role", "gate", "--name", name, "--out", path}, flags)...)
	return path
}

// AddGate is like [Cluster.AddMirror], for "cpctl gate". The flags must include --listen.
func (c *Cluster) AddGate(name, tokenFile string, flags ...string) *Mirror {
	c.t.Helper()
	m := c.AddMirror(name, tokenFile, flags...)
	m.command = "gate"
	return m
}

// StartGate adds a gate, starts it, and returns its URL once it is ready.
func (c *Cluster) StartGate(name, tokenFile string, flags ...string) (gate *Mirror, url string) {
	c.t.Helper()
	m := c.AddGate(name, tokenFile, flags...)
	m.Start()
	return m, strings.TrimPrefix(m.Ready(), "ready: ")
}

// Start starts the mirror and returns at once.
func (m *Mirror) Start() {
	m.t.Helper()
	m.logStart += len(m.Output())
	m.launch([]string{m.command, "--data-dir", m.Dir, "--name", m.Name, "--server", m.Servers, "--token-file", m.TokenFile})
}

// Output returns what the mirror has printed and logged since its last start.
func (m *Mirror) Output() string {
	log, _ := os.ReadFile(m.Log) // it does not exist before the first start
	return string(log[m.logStart:])
}

// Logs waits until [Mirror.Output] matches a regular expression, and returns the match.
func (m *Mirror) Logs(pattern string) (match string) {
	m.t.Helper()
	re := regexp.MustCompile(pattern)
	poll.Until(m.t, Patience, fmt.Sprintf("mirror %s logs %q", m.Name, pattern), func() bool {
		running := m.Running()
		if match = re.FindString(m.Output()); match == "" && !running {
			m.t.Fatalf("mirror %s exited with %d before it logged %q\n%s", m.Name, m.ExitCode(), pattern, m.LogTail())
		}
		return match != ""
	})
	return match
}

// Ready waits for the mirror's ready line, and returns it.
func (m *Mirror) Ready() string {
	m.t.Helper()
	return m.Logs(`(?m)^ready: .*$`)
}

var connectedLine = regexp.MustCompile(`msg=connected member=(\S+)`)

// Member returns the name of the node that the mirror last connected to since its start, or "".
func (m *Mirror) Member() string {
	found := connectedLine.FindAllStringSubmatch(m.Output(), -1)
	if found == nil {
		return ""
	}
	return found[len(found)-1][1]
}

// Matches waits until the mirror's files are exactly a node's files of the given tenants, or of all
// tenants if there are none. Neither of them may use --files-dir.
func (m *Mirror) Matches(n *Node, tenants ...string) {
	m.t.Helper()
	var got, want map[string][]byte
	err := poll.Retry(Patience, func() (err error) {
		if want, err = documents(n.Data(), tenants); err != nil {
			return err
		}
		if got, err = documents(m.Data(), nil); err != nil {
			return err
		}
		if !maps.EqualFunc(got, want, bytes.Equal) {
			return fmt.Errorf("the files of mirror %s differ from those of node %s", m.Name, n.Name)
		}
		return nil
	})
	if err != nil {
		SameTree(m.t, "mirror "+m.Name, got, want)
		m.t.Fatal(err)
	}
}

// documents reads the published files of some tenants, or of all. Unlike [Tree], it tolerates
// concurrent changes by returning an error.
func documents(dir string, tenants []string) (map[string][]byte, error) {
	files, root := map[string][]byte{}, os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || path == ".applied" {
			return err
		}
		if parts := strings.Split(path, "/"); len(tenants) == 0 || (len(parts) > 1 && slices.Contains(tenants, parts[1])) {
			files[path], err = fs.ReadFile(root, path)
		}
		return err
	})
	return files, err
}
