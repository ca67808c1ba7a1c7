//go:build integration

package faults

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// fixture is the data directory of a stopped node with every kind of file, and
// the state that it had published.
type fixture struct {
	c        *live.Cluster
	n        *live.Node
	pristine string // path of an undamaged copy of the directory
	tree     map[string][]byte
	index    uint64
}

// newFixture runs a single node until it has a snapshot and later log entries.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	c := live.Found(t, 1, "--snapshot-threshold", "10", "--snapshot-interval", "50ms", "--heartbeat-timeout", "200ms", "--election-timeout", "200ms")
	n := c.Nodes[0]
	c.Must(n.Server(), "tenant", "create", "acme")
	c.Must(n.Server(), "key", "rotate", "-t", "acme")
	c.Flood(live.FewCallers, "acme", 0, 200)
	poll.Until(t, live.Patience, "there is a snapshot", func() bool { return n.NewestSnapshot() > 0 })
	c.Must(n.Server(), "client", "delete", "app-00007", "-t", "acme", "--yes")
	c.Must(n.Server(), "tenant", "create", "globex")
	k := &fixture{c: c, n: n, pristine: n.Dir + ".whole", index: c.Settled().CommitIndex, tree: live.Tree(t, n.Data())}
	n.Stop()
	if err := os.Rename(n.Dir, k.pristine); err != nil {
		t.Fatal(err)
	}
	return k
}

// copy resets the node's directory to the pristine copy.
func (k *fixture) copy(t *testing.T) {
	t.Helper()
	if err := os.RemoveAll(k.n.Dir); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("cp", "-a", k.pristine, k.n.Dir).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
}

// start starts the node, waits until it is healthy or has exited, and reports
// whether it is healthy.
func (k *fixture) start(t *testing.T) (serves bool) {
	t.Helper()
	if err := os.Truncate(k.n.Log, 0); err != nil {
		t.Fatal(err)
	}
	k.n.Start()
	poll.Until(t, live.Patience, "the node serves or ends", func() bool {
		if !k.n.Running() {
			return true
		}
		r, err := live.Run(k.c.Dir, nil, "cluster", "health", "-s", k.n.Server(), "--timeout", "5s")
		serves = err == nil && r.Exit == 0
		return serves
	})
	return serves
}

// check starts the node. It must either serve the same state as before, or exit
// with code 11 and name the damaged file.
func (k *fixture) check(t *testing.T, what, file string) (served bool) {
	t.Helper()
	if k.start(t) {
		poll.Until(t, live.Patience, "its files are those of the state", func() bool { // damage to an older snapshot is not noticed at startup
			r, err := live.Run(k.c.Dir, nil, "cluster", "check", "--repair", "-s", k.n.Server())
			return err == nil && r.Exit == 0
		})
		k.c.Must(k.n.Server(), "cluster", "check")
		live.SameTree(t, what, live.Tree(t, k.n.Data()), k.tree)
		if st := k.c.Status(); st.Nodes[0].AppliedIndex < k.index {
			t.Errorf("%s: it serves index %d, and has shown %d", what, st.Nodes[0].AppliedIndex, k.index)
		}
		k.n.Stop()
		return true
	}
	k.n.Ends(11)
	k.refusal(t, what, file)
	return false
}

// refusal checks that the node's last error names the file and a remedy,
// without a stack trace.
func (k *fixture) refusal(t *testing.T, what, file string) {
	t.Helper()
	log, err := os.ReadFile(k.n.Log)
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.LastIndex(log, []byte("cpctl: "))
	if assert.NotEqual(t, -1, at, "%s: the node ended without an error:\n%s", what, log) {
		assert.Contains(t, string(log[at:]), file, what)
		assert.Contains(t, string(log[at:]), "restore your newest archive", what)
	}
	for _, bad := range []string{"goroutine ", "SIGSEGV", "SIGBUS"} {
		if bytes.Contains(log, []byte(bad)) {
			t.Errorf("%s: %s in\n%s", what, bad, log)
		}
	}
}

// fileKinds lists the files to corrupt, and whether corruption may keep the node from
// starting. The node must start if it can rebuild the file from its state or log.
var fileKinds = []struct {
	pattern string
	refuses bool
}{
	{"data/tenants/acme/clients/app-00003.json", false},
	{"data/keys/acme/*.json", false},
	{"data/.applied", false},
	{"raft/committed", false},
	{"raft/tail", false},
	{"raft/snapshots/*/state.bin", true},
	{"raft/snapshots/*/meta.json", true},
	{"raft/raft.db", true},
	{"node.json", true},
	{"cluster.key", true},
	{"tls/*", true},
}

// One bit of one file is flipped while the node is down. The node either serves
// the same state, or refuses to start and reports why.
func TestFlippedBitIsRepairedOrStopsStartup(t *testing.T) {
	t.Parallel()
	k := newFixture(t)
	s := thisSeed()
	rng := rand.New(rand.NewPCG(s, 0x707))
	served, refused := map[string]int{}, map[string]int{}
	for i := range times(*flips, 2*len(fileKinds)) {
		kind := fileKinds[i%len(fileKinds)]
		k.copy(t)
		files, err := filepath.Glob(filepath.Join(k.n.Dir, kind.pattern))
		if err != nil || len(files) == 0 {
			t.Fatalf("no file %s: %v", kind.pattern, err)
		}
		path := files[rng.IntN(len(files))]
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		at, bit := rng.IntN(len(b)), rng.IntN(8)
		b[at] ^= 1 << bit
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		name, err := filepath.Rel(k.n.Dir, path)
		if err != nil {
			t.Fatal(err)
		}
		what := fmt.Sprintf("seed %d, flip %d: bit %d of byte %d of %s", s, i, bit, at, name)
		named := path
		if strings.HasPrefix(name, "raft/snapshots/") {
			named = filepath.Dir(path)
		}
		if k.check(t, what, named) {
			served[kind.pattern]++
		} else if refused[kind.pattern]++; !kind.refuses {
			t.Errorf("%s: the node does not start", what)
		}
		if t.Failed() {
			t.Fatalf("after %s", what)
		}
	}
	for _, kind := range fileKinds {
		t.Logf("%-45s %d shown as before, %d refused", kind.pattern, served[kind.pattern], refused[kind.pattern])
	}
	k.n.Off()
}

// If the log of a running node is damaged, the node exits with code 11 and the
// others are unaffected. It can rejoin by following the instructions in its
// error.
func TestNodeWithDamagedLogExitsAndRejoins(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 3)
	first := c.Nodes[0]
	c.Must(first.Server(), "tenant", "create", "acme")
	c.Must(first.Server(), "client", "create", "web", "-t", "acme", "--public", "--redirect-uri", "https://web.example/cb")
	c.Settled()
	damaged := c.Followers()[0]
	var others []*live.Node
	for _, n := range c.Nodes {
		if n != damaged {
			others = append(others, n)
		}
	}
	ask := others[0]
	if err := os.Truncate(filepath.Join(damaged.Dir, "raft", "raft.db"), 0); err != nil {
		t.Fatal(err)
	}
	c.Must(ask.Server(), "tenant", "create", "globex") // makes the node write to its log
	damaged.Ends(11)
	log, err := os.ReadFile(damaged.Log)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{filepath.Join(damaged.Dir, "raft/raft.db") + " is damaged", "cpctl cluster remove " + damaged.Name, "move the contents of its data directory aside, and join it again"} {
		if !strings.Contains(string(log), want) {
			t.Errorf("its error lacks %q\n%s", want, damaged.LogTail())
		}
	}
	damaged.Start()
	damaged.Ends(11) // the node must not start with an empty log

	// "cluster check" does not count an unreachable member as healthy.
	if r := c.Cpctl(ask.Server(), nil, "cluster", "check"); r.Exit != 10 || !strings.Contains(string(r.Stdout), damaged.Name+"     -      not checked: ") {
		t.Errorf("a check without %s: exit %d\n%s%s", damaged.Name, r.Exit, r.Stdout, r.Stderr)
	}
	c.Must(ask.Server(), "cluster", "remove", damaged.Name, "--yes")
	if err := os.RemoveAll(damaged.Dir); err != nil {
		t.Fatal(err)
	}
	damaged.Flags = []string{"--join", ask.Server()}
	damaged.Start()
	c.Voting()
	c.Must(ask.Server(), "tenant", "create", "initech")
	c.Identical()
	if r := live.Decode[cluster.CheckReport](t, c.Must(ask.Server(), "cluster", "check", "-o", "json")); len(r.Nodes) != 3 {
		t.Errorf("%d nodes were checked", len(r.Nodes))
	}
}
