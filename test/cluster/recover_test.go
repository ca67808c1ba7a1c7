//go:build integration

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// recoveryPlan has the fields of "recover plan -o json" that the tests check.
type recoveryPlan struct {
	Best        string
	Chosen      string
	Lost        []lost
	Next        []string
	Majority    bool
	Voters      int
	Missing     []string
	Directories []struct {
		Dir, Node string
		Whole     bool
		Revision  uint64
		Digest    string
		LastIndex uint64 `json:"last_index"`
	}
}

// recovered has the fields of "recover run -o json" that the tests check.
type recovered struct {
	Best         string
	BestRevision uint64 `json:"best_revision"`
	Lost         []lost
}

type lost struct {
	Node, Acknowledged string
	From, To           uint64
}

// offline runs a command without adding --server, and checks its exit code.
func (c *cluster) offline(exit int, args ...string) *live.Result {
	c.t.Helper()
	r, err := live.Run(c.Dir, nil, args...)
	if err != nil {
		c.t.Fatal(err)
	}
	if r.Exit != exit {
		c.t.Fatalf("cpctl %s: exit %d, want %d\n%s%s", strings.Join(args, " "), r.Exit, exit, r.Stdout, r.Stderr)
	}
	return r
}

// wantClients checks that a node has the first count clients that Flood
// created.
func (c *cluster) wantClients(n *live.Node, tenant string, count int) {
	c.t.Helper()
	names := string(c.Must(n.Server(), "client", "list", "-t", tenant, "-o", "name").Stdout)
	for i := range count {
		if id, _ := live.Flooded(tenant, i); !strings.Contains(names, "/"+id+"\n") {
			c.t.Errorf("%s has lost client %s, which was acknowledged", n.Name, id)
		}
	}
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := dir + ".copy"
	out, err := exec.Command("cp", "-a", dir, to).CombinedOutput()
	require.NoError(t, err, "cp: %s", out)
	return to
}

// Two of three members are destroyed, and the cluster is recovered from the
// third, with every write that it acknowledged. Saved contexts still work, new
// members can join, and an old member that returns is rejected.
func TestRecoverFromLostMajority(t *testing.T) {
	t.Parallel()
	const clients = 200
	c := found(t, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Must(n1.Server(), "tenant", "create", "acme")
	c.Must(n1.Server(), "key", "rotate", "-t", "acme")
	n2Address := c.address(n2)
	addresses := c.address(n1) + "," + c.address(n2) + "," + c.address(n3)
	token := filepath.Join(c.Dir, "ana.token")
	if err := os.WriteFile(token, c.Must(n1.Server(), "token", "create", "--role", "admin", "--name", "ana").Stdout, 0o600); err != nil {
		t.Fatal(err)
	}
	c.offline(0, "login", addresses, "--token-file", token, "--name", "prod")
	waits := *c.Cluster
	waits.Nodes = []*live.Node{n3} // wait for n3 to apply every acknowledged write
	waits.Flood(live.FewCallers, "acme", 0, clients)
	busy := c.offline(8, "recover", "plan", "--dir", n3.Dir)
	if want := fmt.Sprintf("%s is in use by process %d", n3.Dir, n3.PID()); !strings.Contains(busy.Stderr, want) {
		t.Errorf("a plan for a running node: %s, want %q", busy.Stderr, want)
	}
	c.offline(8, "recover", "run", "--dir", n3.Dir, "--yes")
	shown := c.Settled().Nodes[2]
	for _, n := range c.Nodes {
		n.Kill()
	}
	behind := copyOf(t, n2.Dir)
	for _, n := range []*live.Node{n1, n2} {
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
	}

	before := live.Tree(t, n3.Data())
	p := live.Decode[recoveryPlan](t, c.offline(0, "recover", "plan", "--dir", n3.Dir, "-o", "json"))
	assert.Equal(t, n3.Dir, p.Best)
	assert.False(t, p.Majority, "Majority")
	assert.Equal(t, []string{"n1", "n2"}, p.Missing)
	assert.True(t, p.Directories[0].Whole, "Whole")
	assert.Equal(t, shown.Revision, p.Directories[0].Revision, "Revision")
	assert.Equal(t, shown.Digest, p.Directories[0].Digest, "Digest")
	if want := []string{"cpctl recover run --dir " + n3.Dir}; !slices.Equal(p.Next, want) {
		t.Errorf("next is %q, want %q", p.Next, want)
	}
	unsure := c.offline(2, "recover", "run", "--dir", n3.Dir)
	if !strings.Contains(unsure.Stderr, "without confirmation; pass --yes") {
		t.Errorf("without --yes: %s", unsure.Stderr)
	}
	r := c.offline(0, "recover", "run", "--dir", n3.Dir, "--yes")
	for _, want := range []string{"generation    2\n", "raft.before-2\n", "old members   n1, n2: never restart these nodes"} {
		if !strings.Contains(string(r.Stdout), want) {
			t.Errorf("it says\n%s\nwithout %q", r.Stdout, want)
		}
	}
	live.SameTree(t, "the files while nothing ran", live.Tree(t, n3.Data()), before)

	n3.Start()
	alone := &cluster{&live.Cluster{Dir: c.Dir, Nodes: []*live.Node{n3}}, t}
	alone.Cluster = alone.As(t)
	alone.Await(n3)
	alone.wantClients(n3, "acme", clients)
	live.SameTree(t, "the files after it", live.Tree(t, n3.Data()), before)
	if r := alone.Must(n3.Server(), "audit", "--verify"); !strings.Contains(string(alone.Must(n3.Server(), "audit", "-o", "json").Stdout), "generation 2, recovery ") {
		t.Errorf("the audit log does not tell of the recovery\n%s", r.Stdout)
	}
	alone.wantMissingUntilNow(n3, n1.Name, "the cluster was recovered from node n3")
	c.offline(0, "tenant", "list", "--context", "prod")
	c.offline(0, "tenant", "create", "globex", "--context", "prod")

	// An old member restarts with its old directory.
	n2.Dir = behind
	n2.Start()
	n2.Ends(7)
	for _, want := range []string{"cpctl: this cluster was recovered as generation 2 on ", "node/n2 predates the recovery (generation 1)", "move the contents of its data directory aside"} {
		if log := n2.LogTail(); !strings.Contains(log, want) {
			t.Errorf("the member of before says\n%s\nwithout %q", log, want)
		}
	}
	// A user refuses the old member, which runs until it meets the recovered one.
	n3.Kill()
	n2.Start()
	asked := c.offline(7, "tenant", "list", "--context", "prod", "-s", n2Address)
	if want := "server " + n2Address + ": node/n2 (generation 1) predates a disaster recovery: this cluster was recovered as generation 2 on "; !strings.Contains(asked.Stderr, want) {
		t.Errorf("a person who asks it is told %s, want %q", asked.Stderr, want)
	}
	c.Must(n2.Server(), "tenant", "list", "--stale")
	n3.Start()
	n2.Ends(7)
	alone.Await(n3)
	mixed := c.offline(2, "recover", "plan", "--dir", behind, "--dir", copyOf(t, n3.Dir))
	if !strings.Contains(mixed.Stderr, behind+" (generation 1) predates a recovery of the cluster") {
		t.Errorf("directories of two generations: %s", mixed.Stderr)
	}

	// The old members can join again with empty directories.
	if err := os.RemoveAll(behind); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*live.Node{n1, n2} {
		n.Flags = []string{"--join", n3.Server()}
		n.Start()
		c.Await(n)
	}
	alone.Nodes = []*live.Node{n3, n1, n2}
	alone.Voting()
	if files := alone.Identical(); files["tenants/globex/tenant.json"] == nil {
		t.Error("what was written after the recovery is not there")
	}
	alone.wantClients(n1, "acme", clients)
}

// Two of five members survive, with logs of different lengths. The recovery
// prefers the longer log.
func TestRecoverPrefersTheLongerLog(t *testing.T) {
	t.Parallel()
	const clients = 50
	c := found(t, 5)
	c.Must(c.Nodes[0].Server(), "tenant", "create", "acme")
	c.Settled()
	short := c.Followers()[0]
	short.Kill()
	var long *live.Node
	for _, n := range c.Nodes {
		if n != short {
			long = n
		}
	}
	rest := *c.Cluster
	rest.Nodes = []*live.Node{long}
	rest.Flood(live.FewCallers, "acme", 0, clients)
	for _, n := range c.Nodes {
		n.Off()
	}
	args := []string{"--dir", short.Dir, "--dir", long.Dir}
	p := live.Decode[recoveryPlan](t, c.offline(0, append([]string{"recover", "plan", "-o", "json"}, args...)...))
	require.Equal(t, long.Dir, p.Best, "the best directory is the one with the longer log")
	require.False(t, p.Majority, "Majority")
	require.Equal(t, 5, p.Voters, "Voters")
	require.Len(t, p.Missing, 3)
	require.Less(t, p.Directories[0].LastIndex, p.Directories[1].LastIndex, "LastIndex")

	// Choosing the shorter log reports the lost entries, in the output and in the
	// audit log.
	other := live.Decode[recoveryPlan](t, c.offline(0, append([]string{"recover", "plan", "-o", "json", "--node", short.Name}, args...)...))
	gone := p.Directories[1].LastIndex
	assert.Equal(t, long.Dir, other.Best, "Best")
	assert.Equal(t, short.Dir, other.Chosen, "Chosen")
	require.NotEmpty(t, other.Lost, "Lost")
	assert.Equal(t, long.Name, other.Lost[0].Node)
	assert.Equal(t, p.Directories[0].LastIndex+1, other.Lost[0].From, "the first lost index")
	assert.Equal(t, gone, other.Lost[len(other.Lost)-1].To, "the last lost index")
	assert.Regexp(t, " --node "+short.Name+"$", other.Next[0])
	back := copyOf(t, short.Dir)
	taken := live.Decode[recovered](t, c.offline(0, "recover", "run", "--yes", "-o", "json", "--node", short.Name, "--dir", back, "--dir", long.Dir))
	assert.Equal(t, long.Dir, taken.Best, "Best")
	assert.Equal(t, p.Directories[1].Revision, taken.BestRevision, "BestRevision")
	require.NotEmpty(t, taken.Lost, "Lost")
	assert.Equal(t, gone, taken.Lost[len(taken.Lost)-1].To, "the last lost index")
	if log, err := os.ReadFile(filepath.Join(back, "audit", "audit.jsonl")); err != nil || !bytes.Contains(log, []byte("; lost: log entr")) {
		t.Errorf("its audit log says\n%s, %v", log, err)
	}

	// If the longer log is damaged, acknowledged writes would be lost, so the
	// recovery needs an explicit --node.
	log := filepath.Join(long.Dir, "raft", "journal") // a killed node has its latest entries here
	b, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	corrupted := bytes.ReplaceAll(b, []byte("client.create"), []byte("client.creatd"))
	if err := os.WriteFile(log, corrupted, 0o600); err != nil {
		t.Fatal(err)
	}
	damaged := live.Decode[recoveryPlan](t, c.offline(0, append([]string{"recover", "plan", "-o", "json"}, args...)...))
	assert.Equal(t, short.Dir, damaged.Best, "the best directory when the longer log is damaged")
	assert.False(t, damaged.Directories[1].Whole, "the damaged log is reported as whole")
	assert.Regexp(t, " --node "+short.Name+"$", damaged.Next[0])
	refusal := c.offline(8, append([]string{"recover", "run", "--yes"}, args...)...)
	assert.Contains(t, refusal.Stderr, "acknowledged changes would be lost")
	c.offline(11, "recover", "plan", "--dir", long.Dir)
	c.offline(11, "recover", "run", "--dir", long.Dir, "--yes")
	if err := os.WriteFile(log, b, 0o600); err != nil {
		t.Fatal(err)
	}

	c.offline(0, append([]string{"recover", "run", "--yes"}, args...)...)
	again := c.offline(8, "recover", "run", "--yes", "--dir", long.Dir)
	if !strings.Contains(again.Stderr, "no recovery is needed: the only voter's directory is available") {
		t.Errorf("run once more: %s", again.Stderr)
	}
	long.Start()
	rest.Await(long)
	(&cluster{&rest, t}).wantClients(long, "acme", clients)
	short.Start()
	short.Ends(7)
}

// "recover run" is killed at ever later moments, and rerun until it completes.
func TestRecoverCanBeRerunAfterKill(t *testing.T) {
	t.Parallel()
	c := found(t, 2)
	n1, n2 := c.Nodes[0], c.Nodes[1]
	c.Must(n1.Server(), "tenant", "create", "acme")
	c.Settled()
	n1.Kill()
	n2.Kill()
	// The delay before the kill grows by at least 2 ms each time, and faster later, so that the
	// test also ends on a slow machine.
	for wait := time.Duration(0); ; wait += max(2*time.Millisecond, wait/20) {
		run := exec.Command(live.Self(), "recover", "run", "--dir", n2.Dir, "--yes", "-o", "json")
		run.Env = live.Environ(c.Dir)
		if err := run.Start(); err != nil {
			t.Fatal(err)
		}
		kill := time.AfterFunc(wait, func() { run.Process.Kill() })
		err := run.Wait()
		kill.Stop()
		if err == nil {
			break
		}
		if code := run.ProcessState.ExitCode(); code == 8 { // the previous run was killed after its last step
			break
		} else if code != -1 {
			t.Fatalf("killed after %v before; now exit %d", wait, code)
		}
	}
	n2.Start()
	c.Await(n2)
	assert.Equal(t, "tenant/acme\n", string(c.Must(n2.Server(), "tenant", "list", "-o", "name").Stdout))
	n1.Start()
	n1.Ends(7)
}

// "restore --offline" creates a new cluster from an archive and its cluster
// key.
func TestOfflineRestoreCreatesNewCluster(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	n := c.Nodes[0]
	c.Must(n.Server(), "tenant", "create", "acme")
	c.Must(n.Server(), "key", "rotate", "-t", "acme")
	archive := filepath.Join(c.Dir, "backup.tgz")
	info := c.save(archive)
	was := c.Settled()
	key := filepath.Join(c.Dir, "cluster.key")
	b, err := os.ReadFile(filepath.Join(n.Dir, "cluster.key"))
	if err == nil {
		err = os.WriteFile(key, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	files := live.Tree(t, n.Data())
	c.offline(8, "restore", archive, "--offline", "--data-dir", n.Dir, "--cluster-key-file", key)
	n.Kill()

	other := &cluster{live.New(t), t}
	m := other.Add()
	m.Name = "m1"
	c.offline(11, "restore", archive, "--offline", "--data-dir", m.Dir)
	c.offline(2, "restore", archive, "--offline", "--data-dir", m.Dir, "--expect-revision", "3")
	c.offline(8, "restore", archive, "--offline", "--data-dir", n.Dir, "--cluster-key-file", key)
	c.offline(0, "restore", archive, "--offline", "--data-dir", m.Dir, "--cluster-key-file", key, "--name", "m1", "--dry-run")
	if _, err := os.Stat(m.Dir); !os.IsNotExist(err) {
		t.Errorf("a dry run has made the directory: %v", err)
	}
	c.offline(0, "restore", archive, "--offline", "--data-dir", m.Dir, "--cluster-key-file", key, "--name", "m1")
	m.Start()
	other.Await(m)
	st := other.Settled()
	assert.NotEqual(t, was.ClusterID, st.ClusterID, "ClusterID")
	assert.Equal(t, info.Revision, st.Nodes[0].Revision, "Revision")
	assert.Equal(t, was.Nodes[0].Digest, st.Nodes[0].Digest, "Digest")
	assert.Equal(t, "m1", st.Nodes[0].Name)
	live.SameTree(t, "the cluster that was founded", live.Tree(t, m.Data()), files)
	other.Must(m.Server(), "key", "rotate", "-t", "acme")
	m2 := other.Add("--join", m.Server())
	m2.Start()
	other.Await(m2)
	other.Voting()
	other.Identical()
	// The node's address was not known before its first start.
	poll.Until(t, live.Patience, "the members know where the first one is", func() bool { return !strings.HasPrefix(other.address(m), "127.0.0.1:") })
}

// listing returns the path, mode, size and modification time of everything in
// dir.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil {
			fmt.Fprintln(&b, path, info.Mode(), info.Size(), info.ModTime().UnixNano())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// Recovering from a stopped member is refused while the others are running,
// because it would shut them down permanently.
func TestRecoverIsRefusedWhileClusterRuns(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Must(n1.Server(), "tenant", "create", "acme")
	a1, a2 := c.address(n1), c.address(n2)
	c.Settled()
	n3.Off()
	before := listing(t, n3.Dir)
	want := fmt.Sprintf("n1 at %s, n2 at %s are running: the cluster is still available", a1, a2)
	if r := c.offline(8, "recover", "run", "--dir", n3.Dir, "--yes"); !strings.Contains(r.Stderr, want) || !strings.Contains(r.Stderr, "cpctl node --data-dir "+n3.Dir) {
		t.Errorf("it is refused with %s, want %q", r.Stderr, want)
	}
	c.offline(8, "recover", "run", "--dir", n3.Dir, "--node", "n3", "--yes")
	if r := c.offline(0, "recover", "plan", "--dir", n3.Dir); !strings.Contains(string(r.Stdout), want) {
		t.Errorf("the plan is\n%s\nwithout %q", r.Stdout, want)
	}
	if now := listing(t, n3.Dir); now != before {
		t.Errorf("the directory was\n%s\nand is\n%s", before, now)
	}
	n3.Start()
	c.Await(n3)
	c.Settled()
	c.Must(n1.Server(), "tenant", "create", "globex")
}
