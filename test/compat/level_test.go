//go:build integration

package compat

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/mirror/protocol"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// A cluster stays at the feature level of its oldest node. A request that needs a higher level
// is rejected until the last node has been upgraded.
func TestFeatureLevelRisesOnlyAfterLastNodeIsUpgraded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "d98ca37") // this version supports only feature level 1
	for _, c := range []struct {
		fact     string
		versions []version
	}{
		{"founded by " + old.name, []version{old, today, old}},
		{"joined by " + old.name, []version{today, old, old}},
	} {
		t.Run(c.fact, func(t *testing.T) {
			t.Parallel()
			p := foundPair(t, c.versions)
			first := p.must(0, "tenant", "create", "acme", "--request-id", "made-at-level-1", "-o", "json")

			p.wantRejected(old, protect)
			p.refusesTrusts()
			p.rotatesAsBefore()
			p.rejectsPartialRestore()
			p.isReadBy(old)
			p.upgrade()

			p.must(1, protect...)
			if st := p.Settled(); st.Level != 2 {
				t.Errorf("the cluster is at level %d, want 2", st.Level)
			}
			p.Identical()
			again := live.Decode[live.Written](t, p.must(2, "tenant", "create", "acme", "--request-id", "made-at-level-1", "-o", "json"))
			if made := live.Decode[live.Written](t, first); !again.Replayed || again.Revision != made.Revision {
				t.Errorf("a request of level 1 was answered with revision %d, and at level 2 with %d (replayed: %v)", made.Revision, again.Revision, again.Replayed)
			}

			p.keepsOut(old)
		})
	}
}

// Fields that need feature level 5 are rejected, whichever node leads, until the last 0.4.0
// node is upgraded.
func TestLoginAndWorkloadFieldsNeedEveryNodeUpgraded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "4c198ec5")
	p := foundPair(t, []version{old, today, today})
	p.must(0, "tenant", "create", "acme")
	requests := [][]string{
		strings.Fields(`tenant update acme --set login={"upstream":"corp","allow":[{"groups":"eng"}]}`),
		strings.Fields(`client create job -t acme --set jwks_uri=https://ci.example/jwks --set workload={"issuer":"https://ci.example","subject":"job"}`),
	}
	for _, args := range requests {
		p.wantRejected(old, args)
	}

	p.upgradeNode(0)
	for _, args := range requests {
		p.must(0, args...)
	}
	if level := p.Settled().Level; level != 5 {
		t.Errorf("the cluster is at level %d, want 5", level)
	}
	p.Identical()
}

// Restrictions and session revocations are rejected until the last 0.5.0 node is upgraded. A 0.5.0 mirror
// then passes them on, in the form that makes its provider refuse people.
func TestRestrictionsNeedEveryNodeButNoMirrorUpgraded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "0e2f2dfd")
	p := foundPair(t, []version{old, today, today})
	p.must(0, "tenant", "create", "acme", "--set", `login={"upstream":"corp","allow":[{"groups":"eng"}]}`)
	restrict := strings.Fields(`tenant update acme --add login.restrict={"scope":"email","allow":[]}`)
	revoke := strings.Fields("session revoke -t acme --all --yes")
	p.wantRejected(old, restrict)
	for leader := range 2 {
		p.lead(leader)
		if _, err := today.command(p.Cluster, p.Nodes[1].Server(), revoke...); exitOf(err) != 8 {
			t.Errorf("led by %s: got %v, want exit 8", p.versions[leader].name, err)
		}
	}

	p.upgradeNode(0)
	mirror := p.AddMirror("m1", p.MirrorToken("provider", "-t", "acme"))
	old.runs(mirror.Node)
	mirror.Start()
	mirror.Ready()
	p.must(0, restrict...)
	p.must(0, revoke...)
	p.Identical()
	mirror.Matches(p.Nodes[0], "acme")
}

// A 0.6.0 node would ignore a new field of the request, so it must not take part in a guarded apply.
func TestGuardAccessIsNotIgnoredByAnEarlierNode(t *testing.T) {
	long.Test(t)
	t.Parallel()
	p := foundPair(t, []version{build(t, "2fc8e3a5"), today, today})
	p.must(0, "tenant", "create", "acme", "--set", `login={"upstream":"corp","allow":[{"groups":"eng"}],"deny":[{"sub":"ana"}]}`)
	manifest := []byte(`{"kind": "tenant", "slug": "acme", "login": {"upstream": "corp", "allow": [{"groups": "eng"}], "deny": []}}`)
	for leader := range 2 {
		p.lead(leader)
		for i, n := range p.Nodes {
			want := "older version"
			if leader != 0 && i != 0 {
				want = "login.deny is lifted"
			}
			r := p.Cpctl(n.Server(), manifest, "apply", "-f", "-", "--guard-access")
			if r.Exit != 8 || !strings.Contains(r.Stderr, want) {
				t.Errorf("through node %d to leader %d: exit %d and %q, want 8 and %q", i, leader, r.Exit, r.Stderr, want)
			}
		}
	}
	if r := p.must(1, "tenant", "get", "acme", "-o", "json"); !strings.Contains(string(r.Stdout), `"ana"`) {
		t.Errorf("the deny rule is gone: %s", r.Stdout)
	}
}

// protect is a request that needs feature level 2.
var protect = []string{"tenant", "update", "acme", "--set", "protected=true"}

// wantRejected checks that a request for a newer feature fails under every leader. An old
// leader does not recognize it, and a current one lists the old nodes.
func (p *pair) wantRejected(old version, request []string) {
	p.t.Helper()
	before := p.Status()
	asked := p.Nodes[slices.Index(p.versions, today)]
	for i, leader := range p.Nodes {
		p.lead(i)
		for _, args := range [][]string{request, append(slices.Clone(request), "--dry-run")} {
			_, err := today.command(p.Cluster, asked.Server(), args...)
			switch {
			case err == nil:
				p.t.Errorf("led by %s: %q is carried out", p.versions[i].name, args)
			case p.versions[i] == old:
				if exitOf(err) != 2 || !strings.Contains(err.Error(), "the leader, node "+leader.Name+", runs an older version") {
					p.t.Errorf("led by %s: %v, want exit 2 and that the leader is old", old.name, err)
				}
			case exitOf(err) != 8:
				p.t.Errorf("exit %d, want 8: %v", exitOf(err), err)
			default:
				p.wantOldNodesNamed(err, old)
			}
		}
	}
	if now := p.Settled(); now.Nodes[0].Digest != before.Nodes[0].Digest {
		p.t.Error("a refused request has changed something")
	}
}

// refusesTrusts checks that creating a trust and logging in with one fail cleanly, whichever node leads
// and whichever node receives the request.
func (p *pair) refusesTrusts() {
	p.t.Helper()
	create := strings.Fields("trust create ci --issuer https://issuer.example --claim sub=ci --role reader")
	for leader := range p.Nodes {
		p.lead(leader)
		for i, n := range p.Nodes {
			want := 8
			if p.versions[i] != today {
				want = 10 // exit code 10 (unavailable): this node does not support the command, but another one may
			}
			if _, err := today.command(p.Cluster, n.Server(), create...); exitOf(err) != want {
				p.t.Errorf("%s leads, trust create at %s: %v, want exit %d", p.Nodes[leader].Name, n.Name, err, want)
			}

			want = 8
			if p.versions[i] == today && p.versions[leader] == today {
				want = 3 // exit code 3 (not found): no older node is involved, and the trust does not exist
			}
			if r := p.Cpctl(n.Server(), nil, "login", p.Address(n), "--trust", "ci", "--ca-fingerprint", p.CAFingerprint(n)); r.Exit != want {
				p.t.Errorf("%s leads, login at %s: exit %d, want %d: %s", p.Nodes[leader].Name, n.Name, r.Exit, want, r.Stderr)
			}
		}
	}
}

// rotatesAsBefore checks that key rotation keeps its level 1 behavior: it takes
// effect immediately, and auto_rotate can still be set.
func (p *pair) rotatesAsBefore() {
	p.t.Helper()
	maker := slices.Index(p.versions, today)
	for leader := range p.Nodes {
		p.lead(leader)
		for range 2 {
			if r := p.must(maker, "key", "rotate", "-t", "acme", "--alg", "ES256"); string(r.Stdout) == "" || strings.Contains(string(r.Stdout), "scheduled") {
				p.t.Errorf("led by %s a rotation says %q", p.versions[leader].name, r.Stdout)
			}
		}
		p.must(maker, "tenant", "update", "acme", "--set", fmt.Sprintf("key_policy.auto_rotate=%t", leader%2 == 0))
	}
}

// rejectsPartialRestore checks that restoring a single client is rejected
// through every node and under every leader. An old node must not treat it as a
// full restore.
func (p *pair) rejectsPartialRestore() {
	p.t.Helper()
	maker := slices.Index(p.versions, today)
	archive := filepath.Join(p.Dir, "one-client.tgz")
	p.must(maker, "client", "create", "web", "-t", "acme", "--public", "--redirect-uri", "https://a.example/cb")
	p.must(maker, "snapshot", "save", archive)
	p.must(maker, "client", "delete", "web", "-t", "acme", "--yes")
	p.must(maker, "tenant", "create", "later")
	before := p.Settled()

	for leader := range p.Nodes {
		p.lead(leader)
		for _, asked := range p.Nodes {
			_, err := today.command(p.Cluster, asked.Server(), "restore", archive, "client/acme/web", "--yes")
			if exitOf(err) != 8 {
				p.t.Errorf("%s leads, %s is asked: %v, want exit 8", p.Nodes[leader].Name, asked.Name, err)
			}
		}
	}
	if now := p.Settled(); now.Nodes[0].Digest != before.Nodes[0].Digest {
		p.t.Error("a refused restore has changed something")
	}
}

// wantOldNodesNamed checks that an error names exactly the nodes that run the
// old version.
func (p *pair) wantOldNodesNamed(refusal error, old version) {
	p.t.Helper()
	_, message, _ := strings.Cut(refusal.Error(), "\ncpctl: ") // skip the command line, which contains a node's name
	for i, n := range p.Nodes {
		named := strings.Contains(message, n.Name)
		if named != (p.versions[i] == old) {
			p.t.Errorf("node %s runs %s, and the refusal names it: %v\n%v", n.Name, p.versions[i].name, named, refusal)
		}
	}
}

// isReadBy checks that the old version can create a cluster from an archive of
// the current one.
func (p *pair) isReadBy(old version) {
	p.t.Helper()
	maker := slices.Index(p.versions, today)
	archive := filepath.Join(p.Dir, "level-1.tgz")
	p.must(maker, "snapshot", "save", archive)

	if _, err := offline(p.Cluster, old.path, archive, p.Nodes[maker]); err != nil {
		p.t.Errorf("%s does not take an archive of today at level 1: %v", old.name, err)
	}
}

// offline runs "restore --offline" with the given binary and a node's cluster
// key. It returns the new data directory.
func offline(c *live.Cluster, program, archive string, from *live.Node) (dir string, err error) {
	dir, err = os.MkdirTemp(c.Dir, "offline")
	if err != nil {
		return "", err
	}

	p := exec.Command(program, "restore", archive, "--offline", "--yes", "--data-dir", dir, "--cluster-key-file", filepath.Join(from.Dir, "cluster.key"))
	p.Env = live.Environ(c.Dir)
	out, err := p.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return dir, nil
}

// upgrade restarts the old nodes with the current version, one by one. A request that needs
// feature level 2 must be rejected until the last one is done.
func (p *pair) upgrade() {
	p.t.Helper()
	for i, n := range p.Nodes {
		if p.versions[i] == today {
			continue
		}
		p.lead(slices.Index(p.versions, today))
		if _, err := today.command(p.Cluster, n.Server(), protect...); exitOf(err) != 8 {
			p.t.Errorf("before %s is upgraded: %v, want exit 8", n.Name, err)
		}

		p.upgradeNode(i)
	}
}

// upgradeNode restarts a node with the current version.
func (p *pair) upgradeNode(i int) {
	p.t.Helper()
	n := p.Nodes[i]
	n.Stop()
	today.runs(n)
	n.Start()
	p.Await(n)
	p.Voting()
	p.versions[i] = today
}

// keepsOut checks that the old version cannot join, restore an archive or
// restart once the cluster is at level 2. A rejected join must not use up its
// token.
func (p *pair) keepsOut(old version) {
	p.t.Helper()

	// 1. The old version cannot join.
	token := filepath.Join(p.Dir, "n4.token")
	p.must(0, "token", "create", "--role", "node", "--name", "n4", "--out", token)
	leader := p.Status()
	address := leader.Nodes[slices.IndexFunc(leader.Nodes, func(n cluster.NodeStatus) bool { return n.Role == "leader" })].Address
	n4 := p.Add("--join", address, "--token-file", token)
	old.runs(n4)
	n4.Start()
	n4.Ends(8)
	if log, err := os.ReadFile(n4.Log); err != nil || !strings.Contains(string(log), "this cluster is at level 2") {
		p.t.Errorf("the old node is not told why (%v):\n%s", err, n4.LogTail())
	}

	today.runs(n4)
	n4.Start()
	p.Await(n4)
	p.Voting()

	// 2. It cannot restore an archive.
	archive := filepath.Join(p.Dir, "level-2.tgz")
	p.must(0, "snapshot", "save", archive)
	if _, err := offline(p.Cluster, old.path, archive, p.Nodes[0]); exitOf(err) != 12 {
		p.t.Errorf("%s takes an archive of level 2: %v, want exit 12", old.name, err)
	}
	dir, err := offline(p.Cluster, live.Self(), archive, p.Nodes[0])
	if err != nil {
		p.t.Fatal(err)
	}
	other := live.New(p.t)
	founded := other.Add()
	founded.Dir = dir
	founded.Start()
	other.Await(founded)
	if level := other.Status().Level; level != 2 {
		p.t.Errorf("a cluster that was founded from an archive of level 2 is at level %d", level)
	}
	founded.Stop()

	// 3. It cannot start on a member's data directory.
	n4.Stop()
	old.runs(n4)
	n4.Start()
	n4.Ends(12)
	today.runs(n4)
	n4.Start()
	p.Await(n4)
	p.Identical()
}

// exitOf returns the exit code in a command's error, or -1 if there is none.
func exitOf(err error) int {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode()
	}
	return -1
}

// --max-level keeps the cluster at level 1, so that the node can be downgraded
// again.
func TestMaxLevelAllowsDowngrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "d98ca37")
	c := live.New(t)
	n := c.Add("--max-level", "1")
	c.Found()
	c.Must(n.Server(), "tenant", "create", "acme")

	r := c.Cpctl(n.Server(), nil, protect...)
	if r.Exit != 8 || !strings.Contains(r.Stderr, "--max-level") {
		t.Errorf("exit %d, want 8 and the reason:\n%s", r.Exit, r.Stderr)
	}

	n.Stop()
	n.Flags = nil
	old.runs(n)
	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "get", "acme")

	n.Stop()
	today.runs(n)
	n.Start()
	c.Await(n)
	c.Must(n.Server(), protect...)
	if got := c.Status().Level; got != 2 {
		t.Errorf("the cluster is at level %d, want 2", got)
	}
}

// level3Manifest writes a manifest of clients with an http logout URI, which needs feature
// level 3. The clients are large, so that applying more than a few takes several log entries.
func level3Manifest(c *live.Cluster, clients int) (manifest string) {
	var b strings.Builder
	for i := range clients {
		fmt.Fprintf(&b, "---\nkind: client\ntenant: acme\nclient_id: web-%d\ngrant_types: [client_credentials]\nclient_secret: {file: http.secret}\n", i)
		fmt.Fprintf(&b, "backchannel_logout_uri: http://app.internal/logout\nsettings: {note: %q}\n", strings.Repeat("x", 30_000))
	}
	manifest = filepath.Join(c.Dir, fmt.Sprintf("http-%d.yaml", clients))
	for path, text := range map[string]string{manifest: b.String(), filepath.Join(c.Dir, "http.secret"): "a-secret-of-more-than-sixteen-bytes"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			panic(err)
		}
	}
	return manifest
}

// An apply or a partial restore raises the cluster to the feature level that its documents
// need before it writes them to the log.
func TestApplyRaisesTheFeatureLevelIfManifestsNeedIt(t *testing.T) {
	for _, clients := range []int{1, 10} {
		t.Run(fmt.Sprint(clients), func(t *testing.T) {
			if clients > 1 {
				long.Test(t)
			}
			t.Parallel()
			c := live.Found(t, 1, "--max-level", "2")
			n := c.Nodes[0]
			c.Must(n.Server(), "tenant", "create", "acme")
			apply := []string{"apply", "-f", level3Manifest(c, clients)}
			before := c.Settled()
			r := c.Cpctl(n.Server(), nil, apply...)
			if r.Exit != 8 || !strings.Contains(r.Stderr, "backchannel_logout_uri of client/acme/web-0 requires cluster level 3") {
				t.Errorf("exit %d, want 8 and what needs level 3:\n%s", r.Exit, r.Stderr)
			}
			if st := c.Settled(); st.CommitIndex != before.CommitIndex {
				t.Errorf("what was refused is in the log: it is at index %d, and was at %d", st.CommitIndex, before.CommitIndex)
			}

			n.Stop()
			n.Flags = nil
			n.Start()
			c.Await(n)
			c.Must(n.Server(), apply...)
			if st := c.Status(); st.Level != 3 || st.Counts.Clients != clients {
				t.Errorf("the apply has led to level %d and %d clients, want 3 and %d", st.Level, st.Counts.Clients, clients)
			}

			archive := filepath.Join(c.Dir, "level-3.tgz")
			c.Must(n.Server(), "snapshot", "save", archive)
			lower := live.Found(t, 1, "--max-level", "2")
			lower.Must(lower.Nodes[0].Server(), "tenant", "create", "acme")
			for _, more := range []string{"--yes", "--dry-run"} { // a dry run must predict the same result
				r := lower.Cpctl(lower.Nodes[0].Server(), nil, "restore", archive, "client/acme/web-0", "--replace", more)
				if r.Exit != 8 || !strings.Contains(r.Stderr, "requires cluster level 3") {
					t.Errorf("restore %s: exit %d, want 8 and what needs level 3:\n%s", more, r.Exit, r.Stderr)
				}
			}
		})
	}
}

// An apply is rejected if any node lacks the level that it needs. Such a node
// would validate the documents differently, and diverge.
func TestApplyRejectsDocumentsTooNewForAnyNode(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "2a085bf") // this version supports feature level 2

	from := live.Found(t, 1)
	from.Must(from.Nodes[0].Server(), "tenant", "create", "acme")
	from.Must(from.Nodes[0].Server(), "apply", "-f", level3Manifest(from, 1))
	archive := filepath.Join(from.Dir, "level-3.tgz")
	from.Must(from.Nodes[0].Server(), "snapshot", "save", archive)

	for name, versions := range map[string][]version{"one is old": {today, old, today}, "most are old": {today, old, old}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := foundPair(t, versions)
			p.lead(0)
			p.must(0, "tenant", "create", "acme")
			for _, args := range [][]string{
				{"apply", "-q", "-f", level3Manifest(p.Cluster, 1)}, // -q suppresses a note that would mention n1
				{"apply", "-q", "-f", level3Manifest(p.Cluster, 10)},
				{"restore", archive, "client/acme/web-0", "--replace", "--yes"},
			} {
				_, err := today.command(p.Cluster, p.Nodes[0].Server(), args...)
				if exitOf(err) != 8 {
					t.Fatalf("%v, want exit 8", err)
				}
				p.wantOldNodesNamed(err, old)
			}

			usual := filepath.Join(p.Dir, "usual.yaml")
			if err := os.WriteFile(usual, []byte("kind: tenant\nslug: acme\ndisplay_name: Acme\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			p.must(0, "apply", "-f", usual)
			p.Identical()
			if st := p.Settled(); st.Level != 2 || st.Counts.Clients != 0 {
				t.Errorf("the cluster is at level %d and has %d clients, want 2 and none", st.Level, st.Counts.Clients)
			}
		})
	}
}

// A restore raises the cluster to the level that the archive needs, or is
// rejected if it cannot.
func TestRestoreRaisesTheFeatureLevelIfTheArchiveNeedsIt(t *testing.T) {
	from := live.Found(t, 1)
	from.Must(from.Nodes[0].Server(), "tenant", "create", "acme")
	from.Must(from.Nodes[0].Server(), protect...)
	archive := filepath.Join(from.Dir, "state.tgz")
	from.Must(from.Nodes[0].Server(), "snapshot", "save", archive)

	c := live.Found(t, 1, "--max-level", "1")
	n := c.Nodes[0]
	restore := []string{"restore", archive, "--without-keys", "--yes"}
	for _, args := range [][]string{restore, append(slices.Clone(restore), "--dry-run")} {
		r := c.Cpctl(n.Server(), nil, args...)
		if r.Exit != 8 || !strings.Contains(r.Stderr, "restoring tenants/acme/tenant.json, which uses protected, requires cluster level 2") {
			t.Errorf("%q: exit %d, want 8 and what needs level 2:\n%s", args, r.Exit, r.Stderr)
		}
	}
	if st := c.Status(); st.Level != 1 || st.Counts.Tenants != 0 {
		t.Errorf("a refused restore has left level %d and %d tenants", st.Level, st.Counts.Tenants)
	}

	n.Stop()
	n.Flags = nil
	n.Start()
	c.Await(n)
	c.Must(n.Server(), restore...)
	if st := c.Status(); st.Level != 2 || st.Counts.Tenants != 1 {
		t.Errorf("the restore has led to level %d and %d tenants, want 2 and 1", st.Level, st.Counts.Tenants)
	}
}

// diff works even if the leader is too old to run its checks. It reports a manifest that needs
// a feature level that some nodes lack.
func TestDiffWorksDuringUpgrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	p := foundPair(t, []version{today, build(t, "2a085bf")})
	usual, plan := filepath.Join(p.Dir, "usual.yaml"), filepath.Join(p.Dir, "plan.json")
	client := "---\nkind: client\ntenant: acme\nclient_id: web\nredirect_uris: [https://a.example/cb]\ntoken_endpoint_auth_method: none\n"
	write := func(manifests string) {
		t.Helper()
		if err := os.WriteFile(usual, []byte(manifests), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	p.lead(1)
	write("kind: tenant\nslug: acme\n" + client)
	if r := p.must(0, "diff", "-f", usual, "--out", plan); !strings.Contains(string(r.Stdout), "2 to add") || !strings.Contains(r.Stderr, "the leader runs an earlier version") {
		t.Errorf("with a leader of an earlier version diff says\n%s%s", r.Stdout, r.Stderr)
	}
	p.must(0, "apply", "--plan", plan)
	if r := p.must(0, "apply", "--plan", plan); !strings.Contains(string(r.Stdout), "already applied") {
		t.Errorf("again: %s", r.Stdout)
	}
	write("kind: tenant\nslug: acme\n")
	for _, command := range []string{"diff", "apply"} {
		if _, err := today.command(p.Cluster, p.Nodes[0].Server(), command, "-f", usual, "--prune", "--max-deletes", "0"); exitOf(err) != 8 {
			t.Errorf("%s with too many deletions: %v, want exit 8", command, err)
		}
	}

	p.lead(0)
	if _, err := today.command(p.Cluster, p.Nodes[0].Server(), "diff", "-f", level3Manifest(p.Cluster, 1)); exitOf(err) != 8 || !strings.Contains(err.Error(), "requires cluster level 3") {
		t.Errorf("what the other node does not know: %v, want exit 8", err)
	}
}

// During an upgrade, upgraded nodes serve the history, and older ones return an
// error that explains why they cannot.
func TestHistoryDuringUpgrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	p := foundPair(t, []version{today, build(t, "2a085bf")})
	p.lead(0)
	p.must(0, "tenant", "create", "acme")
	change := []string{"tenant", "update", "acme", "--display-name", "Acme", "-o", "json"}
	revision := fmt.Sprint(live.Decode[struct{ Revision uint64 }](t, p.must(0, change...)).Revision)
	refused := func(server, why string, args ...string) {
		t.Helper()
		if _, err := today.command(p.Cluster, server, args...); exitOf(err) != 10 || !strings.Contains(err.Error(), why) {
			t.Errorf("%q: %v, want exit 10 and %q", args, err, why)
		}
	}

	const earlier = "runs an earlier version"
	refused(p.Nodes[1].Server(), earlier, "history", "--since", "0")
	refused(p.Nodes[1].Server(), earlier, "tenant", "get", "acme", "--revision", revision)
	if r, err := today.command(p.Cluster, p.Nodes[1].Server()+","+p.Nodes[0].Server(), "history", "tenant/acme", "-o", "name"); err != nil || strings.Count(string(r.Stdout), "\n") != 2 {
		t.Errorf("with another server: %v, %v", r, err)
	}

	p.lead(1)
	refused(p.Nodes[0].Server(), "the leader "+earlier, "undo", revision, "--yes")
	p.lead(0)
	p.must(0, "undo", revision, "--yes")
}

// A client that was deleted with its tenant through an older leader can be
// found in the audit log, from either node.
func TestAuditFindsDeletedClientDuringUpgrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	earlier := build(t, "2a085bf")
	p := foundPair(t, []version{today, earlier})
	p.lead(1)
	server := p.Nodes[1].Server()
	for _, args := range [][]string{
		{"tenant", "create", "acme"},
		{"client", "create", "web", "-t", "acme", "--public", "--redirect-uri", "https://a.example/cb"},
		{"tenant", "delete", "acme", "--yes", "--request-id", "r-gone"},
	} {
		if _, err := earlier.command(p.Cluster, server, args...); err != nil {
			t.Fatal(err)
		}
	}

	for _, n := range p.Nodes {
		r, err := today.command(p.Cluster, n.Server(), "audit", "client/acme/web", "--type", "client.delete", "--no-headers")
		if err != nil {
			t.Fatal(err)
		}
		if out := string(r.Stdout); strings.Count(out, "\n") != 1 || !strings.Contains(out, "tenant.delete   r-gone") {
			t.Errorf("%s says %q, %s", n.Name, out, r.Stderr)
		}
	}
}

// A 0.6.0 node would send a gate everything, and a 0.6.0 command knows only the count of mirrors.
func TestGatesNeedEveryNodeButNoCommandUpgraded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "2fc8e3a5")
	p := foundPair(t, []version{old, today, today})
	p.must(0, "tenant", "create", "acme")
	file := filepath.Join(p.Dir, "gate.token")
	create := []string{"token", "create", "--role", "gate", "--name", "ledger", "-t", "acme", "--out", file}
	trust := strings.Fields("trust create pods --role gate -t acme --issuer https://k8s.example --claim sub=ledger")
	for leader := range 2 {
		p.lead(leader)
		for _, args := range [][]string{create, trust} {
			if _, err := today.command(p.Cluster, p.Nodes[1].Server(), args...); exitOf(err) != 8 {
				t.Errorf("%s, led by %s: got %v, want exit 8", args[0], p.versions[leader].name, err)
			}
		}
	}

	p.upgradeNode(0)
	p.must(0, create...)
	text, _ := os.ReadFile(file) // ParseToken rejects the empty text
	token, err := pki.ParseToken(bytes.TrimSpace(text))
	if err != nil {
		t.Fatal(err)
	}
	address := p.Address(p.Nodes[0])
	credentials, err := protocol.Admit(t.Context(), network.Dialer{}, address, token, nil)
	if err != nil {
		t.Fatal(err)
	}
	silent, err := protocol.Dial(t.Context(), network.Dialer{}, address, credentials, protocol.Hello{Instance: "i", Host: "api"})
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	_, err = old.command(p.Cluster, p.Nodes[1].Server(), strings.Fields("tenant update acme --set display_name=A --wait-all --timeout 5s")...)
	if exitOf(err) != 10 || !strings.Contains(err.Error(), "mirror did not confirm") {
		t.Errorf("with a gate that confirms nothing, 0.6.0 returns %v", err)
	}
}
