//go:build integration

package mirror

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/files"
)

const revertProcedure = "recovery.md#revert-to-a-disk-snapshot"

// copyDisk copies a node's directory. revert kills the node, puts the copy in its place, and does not start it.
func (w world) copyDisk(n *live.Node) (revert func()) {
	w.t.Helper()
	saved := n.Dir + ".copy"
	n.Pause()
	check(w.t, files.CopyDir(n.Dir, saved))
	n.Resume()
	return func() {
		w.t.Helper()
		n.Kill()
		check(w.t, os.RemoveAll(n.Dir))
		check(w.t, os.Rename(saved, n.Dir))
	}
}

// advance makes more log entries than a reverted cluster needs to start and to run a test's commands.
func (w world) advance() {
	w.t.Helper()
	w.Flood(1, "acme", 0, 40)
	w.run("scope create lost -t acme --wait-all")
}

func TestMirrorAndGateThatAreAheadFailWaitAll(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	w.run("tenant update acme --set gated=true")
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	gateConfig := w.gateConfig("g", w.gateToken("-t acme"))
	revert := w.copyDisk(n)
	w.advance()
	stopGate := w.startGate(gateConfig) // the copy has never heard of it
	revert()
	n.Start()

	isListed := func() bool {
		st := w.StatusAt(n)
		return st.Mirrors.Ahead == 1 && st.Gates.Ahead == 1
	}
	w.Await(n)
	until(t, "both are listed as ahead", isListed)
	m.Logs(revertProcedure)
	hint := regexp.MustCompile(`(?s)` + revertProcedure + `.*token revoke ID.*cluster dismiss NAME`)
	for command, r := range map[string]*live.Result{
		"status":     w.run("cluster status"),
		"mirrors":    w.run("cluster mirrors"),
		"--wait-all": w.unconfirmed("0 of 1 mirror and 0 of 1 gate"),
	} {
		if strings.Count(string(r.Stdout), cluster.MirrorAhead) != 2 || !hint.MatchString(r.Stderr) {
			t.Errorf("%s does not list both, or lacks the hint:\n%s%s", command, r.Stdout, r.Stderr)
		}
	}

	// Nobody else is affected.
	w.run("cluster health")
	wantOutput(t, w.run("client disable web -t beta --wait-all"), 0, "1 of 1 node\n$")

	// A dismissal lasts only after the token is revoked.
	w.run("cluster dismiss --all")
	until(t, "both are listed again", isListed)
	stopGate()
	w.revoke(m.TokenFile)
	until(t, "the mirror withdraws its files", func() bool { return withdrawn(m) })
	w.run("cluster dismiss --all")
	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "1 of 1 node\n$")
}

// The reverted node reaches the mirror's index merely by starting.
func TestMirrorWarnsIfTheClusterHasLostARevocation(t *testing.T) {
	t.Parallel()
	const warning = "revocations may have been lost"
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	n.Kill()
	n.Start()
	w.run("client disable web -t beta")
	w.mirrorIs("m", cluster.MirrorCurrent)

	revert := w.copyDisk(n)
	w.run("client disable web -t acme --wait-all")
	if strings.Contains(m.Output(), warning) {
		t.Fatalf("the mirror warns after an ordinary restart:\n%s", m.Output())
	}
	revert()
	n.Start()
	m.Logs(warning + ".*" + revertProcedure)
	m.Matches(n, "acme")
}

func TestRecoveryFromAMemberThatIsAheadKeepsARevocation(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	n1, n2, n3 := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	revert1, revert2 := w.copyDisk(n1), w.copyDisk(n2)
	w.run("client disable web -t acme")
	w.advance()
	n3.Kill()
	revert1()
	revert2()

	// Even before a member has noticed, the directories do not pass for a healthy majority.
	dirs := "--dir " + n1.Dir + " --dir " + n2.Dir + " --dir " + n3.Dir
	wantConflict := func() {
		t.Helper()
		plan, run := w.try("recover plan", dirs), w.try("recover run --yes", dirs)
		wantOutput(t, plan, 0, `(?s)conflict +some members lack.*next +cpctl recover run .* --node NAME\n$`)
		wantOutput(t, run, 8, "^$")
		if text := string(plan.Stdout) + run.Stderr; strings.Contains(text, "no recovery is needed") {
			t.Errorf("the advice is wrong:\n%s", text)
		}
	}
	wantConflict()
	n1.Start()
	n2.Start()
	w.Await(n1, n2)
	n1.Kill()
	n2.Kill()
	wantConflict()

	n1.Start()
	n2.Start()
	w.Await(n1, n2)
	marker := filepath.Join(n3.Dir, "ahead.json")
	for range 2 {
		n3.Start()
		n3.Ends(11)
		if log := n3.LogTail(); !strings.Contains(log, "recover plan --dir "+n3.Dir) || !strings.Contains(log, "rm "+marker) {
			t.Errorf("the message lacks the commands:\n%s", log)
		}
	}
	wantOutput(t, w.try("client disable web -t beta --wait-all --timeout 3s -s", n1.Server()), 10, "")

	n1.Stop()
	n2.Stop()
	wantConflict()
	wantOutput(t, w.try("recover plan", dirs), 0, `(?s)\nn3 [^\n]* ahead .*\nbest +n3 `)
	wantOutput(t, w.try("recover run --yes --dir", n3.Dir), 8, "^$") // a member that stops may be a reverted one
	wantOutput(t, w.try("recover run --yes --node n3 --dir", n3.Dir), 0, "recovered")
	n3.Start()
	w.Await(n3)
	until(t, "the mirror follows the recovered cluster", func() bool {
		return strings.Contains(string(w.try("scope create later -t acme --if-not-exists --wait-all -s", n3.Server()).Stdout), "1 of 1 mirror")
	})
	if !exists(m.Data(), "tenants/acme/scopes/lost.json") || exists(marker) {
		t.Error("the recovery has lost a change, or has left the marker")
	}
}

func TestMirrorKeepsNothingOfATenantThatItsTokenHasLost(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("both", "-t", "acme", "-t", "beta"))
	w.run("client create merger -t beta --confidential --grant-type client_credentials --wait-all")
	holders := func() (paths []string) {
		filepath.WalkDir(m.Dir, func(path string, d fs.DirEntry, err error) error { // files come and go
			if err == nil && d.Type().IsRegular() {
				if content, _ := os.ReadFile(path); strings.Contains(path+string(content), "merger") {
					paths = append(paths, path)
				}
			}
			return nil
		})
		return paths
	}
	if len(holders()) < 3 {
		t.Fatalf("only %q name the client, want its file, the copy and the list of changes", holders())
	}

	narrow := w.MirrorToken("acme", "-t", "acme")
	w.addClient("acme", "later") // a new index lets the mirror update its files in place
	check(t, os.Rename(narrow, m.TokenFile))
	until(t, "no file names the client", func() bool { return len(holders()) == 0 })
	w.run("client disable web -t acme --wait-all")
	m.Matches(w.Nodes[0], "acme")
}
