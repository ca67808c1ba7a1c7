//go:build integration

package mirror

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
)

// unconfirmed makes a change for which --wait-all must fail, and returns the result once all nodes
// have confirmed it.
func (w world) unconfirmed(pattern string) (r *live.Result) {
	w.t.Helper()
	until(w.t, "--wait-all prints "+pattern, func() bool {
		if r = w.try("client disable web -t acme --wait-all --timeout 2s -s", w.Servers(0)); r.Exit == 0 {
			w.t.Fatalf("--wait-all succeeds:\n%s", r.Stdout)
		}
		return regexp.MustCompile(pattern).Match(r.Stdout) && strings.Contains(r.Stderr, "did not confirm it")
	})
	return r
}

func TestVanishedMirrorCountsAfterACrashUntilItIsDismissed(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	wantOutput(t, w.try("cluster dismiss login/m -s", n.Server()), 8, "^$")
	n.Kill()
	m.Kill()
	n.Start()

	r := w.unconfirmed(`0 of 1 mirror\nunconfirmed: mirror login/m disconnected at .* \(node restarted\)`)
	hint := regexp.MustCompile(`(?m)^ +cpctl --server \S+ (cluster dismiss login/m)$`).FindStringSubmatch(r.Stderr)
	if hint == nil || !strings.Contains(r.Stderr, "did not confirm it: login/m") {
		t.Fatalf("the error lacks the mirror or the command:\n%s", r.Stderr)
	}
	wantOutput(t, w.run("client disable web -t beta --wait-all"), 0, "1 of 1 node\n$")
	wantOutput(t, w.try("cluster dismiss login/m typo -s", n.Server()), 3, "^$")
	wantOutput(t, w.run(hint[1]), 0, "^mirror/login/m dismissed\n$")
	wantOutput(t, w.run("audit --type mirror.dismiss -o json"), 0, `"result": *"ok"[^}]*"message": *"login/m"`)

	n.Kill()
	n.Start()
	wantOutput(t, w.run("client enable web -t acme --wait-all"), 0, "1 of 1 node\n$")

	// It counts again after it has returned, even if its token is revoked: it may never learn of that.
	m.Start()
	w.mirrorIs("m", cluster.MirrorCurrent)
	m.Kill()
	if r := w.run("token revoke --yes", tokenID(t, m.TokenFile)); !strings.Contains(r.Stderr, " cluster dismiss NAME") {
		t.Errorf("the revocation does not mention the dismissal:\n%s", r.Stderr)
	}
	w.unconfirmed("0 of 1 mirror")
	wantOutput(t, w.run("cluster dismiss --all"), 0, "^mirror/login/m dismissed\n$")
}

// restartMuchLater restarts a node, and moves the disconnections that it has saved into the distant past.
func (w world) restartMuchLater(n *live.Node) {
	w.t.Helper()
	n.Stop()
	path := filepath.Join(n.Dir, "mirrors.json")
	aged := regexp.MustCompile(`"disconnected_at":"\d+`).ReplaceAll(read(w.t, path), []byte(`"disconnected_at":"2020`))
	check(w.t, os.WriteFile(path, aged, 0o600))
	n.Start()
}

func TestStoppedMirrorCountsUntilItReturnsOrIsDismissed(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	reportUse(t, m.Dir)
	until(t, "the first report arrives, after which the mirror waits for a minute", func() bool { return w.newestSecret().Use != nil })
	w.run("client secret rotate web -t acme --overlap 0s --wait")
	reportUse(t, m.Dir)
	m.Stop()
	if w.newestSecret().Use == nil {
		t.Error("the mirror has not sent its last report of use")
	}

	w.restartMuchLater(n)
	w.unconfirmed(`mirror login/m disconnected at 2020.* \(closed\)`)
	w.run("client disable web -t beta --wait-all")
	m.Start()
	wantOutput(t, w.run("client enable web -t acme --wait-all"), 0, "1 of 1 mirror\n$")
	m.Stop()
	w.run("cluster dismiss login/m")
	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "1 of 1 node\n$")
}

func TestWaitAllWarnsAboutStoppedMirrors(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	own, shared := w.StartMirror("a", w.MirrorToken("own", "-t", "acme"), "--permanent=false"),
		w.StartMirror("b", w.MirrorToken("shared", "-t", "acme", "-t", "beta"), "--permanent=false")
	own.Stop()
	shared.Stop()
	w.revoke(own.TokenFile)
	w.restartMuchLater(n)
	w.StartMirror("withdrawn", shared.TokenFile, "--withdraw-on-stop").Stop()
	until(t, "the node has pruned its list", func() bool { return !bytes.Contains(read(t, n.Dir, "mirrors.json"), []byte("withdrawn")) })

	wantStderr := func(r *live.Result, pattern string) {
		t.Helper()
		if r.Exit != 0 || !regexp.MustCompile(pattern).MatchString(r.Stderr) {
			t.Errorf("%s: exit %d, want 0 and %q\n%s", r.Args, r.Exit, pattern, r.Stderr)
		}
	}
	const change = "client disable web -q -t"
	wantStderr(w.run(change, "acme --wait-all"), `^warning: .* 2 stopped .*(own/a, shared/b|shared/b, own/a).*--permanent.*cluster dismiss NAME\n$`)
	wantStderr(w.run(change, "beta --wait-all"), `1 stopped mirror or gate \(shared/b\)`)
	wantStderr(w.run(change, "acme --wait"), "^$")
	if list := live.Decode[cluster.MirrorList](t, w.run("cluster mirrors -o json")); len(list.Items) > 0 {
		t.Errorf("the list has %+v", list.Items)
	}
	wantOutput(t, w.run("cluster mirrors --stopped -o name"), 0, "^mirror/own/a\nmirror/shared/b\n$")

	token := filepath.Join(w.Dir, "ana.token")
	w.run("token create --role operator --name ana -t acme --out", token)
	wantOutput(t, w.try("login", w.Address(n), "--name prod --token-file", token), 0, "")
	wantStderr(w.try(change, "acme --wait-all"), `2 stopped mirrors or gates \(own/a and others\)`)

	wantOutput(t, w.run("cluster dismiss own/a"), 0, "^mirror/own/a dismissed\n$")
	shared.Start()
	w.mirrorIs("b", cluster.MirrorCurrent)
	wantStderr(w.run(change, "acme --wait-all"), "^$")
	wantOutput(t, w.run("cluster mirrors --stopped -o name -q"), 0, "^$")
}

func TestDismissFailsWhileAMemberIsDown(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	own, others := memberOf(w, m)
	for _, n := range others { // a new mirror may have visited one of them before it chose its member
		until(t, "only the mirror's member lists it", func() bool {
			var own struct{ Mirrors json.RawMessage }                       // without its copies of the other members' lists
			content, _ := os.ReadFile(filepath.Join(n.Dir, "mirrors.json")) // it may not exist
			return len(content) == 0 || json.Unmarshal(content, &own) == nil && !bytes.Contains(own.Mirrors, []byte(`"host":"m"`))
		})
	}
	m.Kill()
	own.Kill()
	wantOutput(t, w.try("cluster dismiss m -s", others[0].Server()), 10, "^$")

	own.Start()
	w.unconfirmed("3 of 3 nodes and 0 of 1 mirror")
	wantOutput(t, w.try("cluster dismiss m -s", others[0].Server()), 0, "^mirror/login/m dismissed\n$")
	wantOutput(t, w.run("client enable web -t acme --wait-all"), 0, "3 of 3 nodes\n$")
}

// The first member is down from before the mirror moves until after the second one has restarted.
func TestGoodbyeReachesAMemberThatWasDown(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"), "--withdraw-on-stop")
	first, others := memberOf(w, m)
	first.Kill()
	until(t, "the mirror has moved", func() bool { return m.Member() != first.Name })
	m.Stop()
	for _, n := range others {
		n.Kill()
	}
	for _, n := range w.Nodes {
		n.Start()
	}

	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "3 of 3 nodes\n$")
	for _, n := range w.Nodes {
		until(t, n.Name+" has forgotten the mirror", func() bool {
			b, _ := os.ReadFile(filepath.Join(n.Dir, "mirrors.json")) // a node that never had a mirror has no file
			return !strings.Contains(string(b), `"host"`)
		})
	}
}

func TestGoodbyeOutlivesTheMirrorsMember(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"), "--withdraw-on-stop")
	own, _ := memberOf(w, m)
	own.Pause()
	m.Stop()
	own.Kill()
	own.Start()
	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "3 of 3 nodes\n$")
}

func TestMirrorOfARemovedMemberStillCounts(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	token := w.MirrorToken("login", "-t", "acme")
	crashed := w.StartMirror("m", token, "--name", "crashed")
	own, others := memberOf(w, crashed)
	for _, n := range others {
		until(t, n.Name+" has copied the list", func() bool {
			b, _ := os.ReadFile(filepath.Join(n.Dir, "mirrors.json")) // missing until then
			return strings.Contains(string(b), `"crashed"`)
		})
	}

	// The copies must survive a restart, because the dead member cannot be asked again.
	own.Kill()
	crashed.Kill()
	for _, n := range others {
		n.Kill()
		n.Start()
	}
	w.Await(others...)
	at := others[0].Server()
	assert.Contains(t, w.Must(at, "cluster", "remove", own.Name, "--yes").Stderr, "compare your servers")

	missed := w.Cpctl(at, nil, "client", "disable", "web", "-t", "acme", "--wait-all", "--timeout", "5s")
	require.Equal(t, 10, missed.Exit, missed.Stderr)
	assert.Contains(t, missed.Stderr, "crashed")

	// It needs no dismissal once it has connected to another member.
	crashed.Start()
	crashed.Ready()
	w.Must(at, "client", "enable", "web", "-t", "acme", "--wait-all")
}

func TestRemovingAnUnreachableMemberWarnsAboutItsFiles(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 4))
	const warning = "stop the servers that read the files"
	at, running, lost := w.Nodes[0].Server(), w.Nodes[2], w.Nodes[3]

	lost.Kill()
	assert.Contains(t, w.Must(at, "cluster", "remove", lost.Name, "--yes").Stderr, warning)

	assert.NotContains(t, w.Must(at, "cluster", "remove", running.Name, "--yes").Stderr, warning)
	running.Ends(1)
}

func TestWithdrawOnStopLeavesNothingToServe(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"), "--withdraw-on-stop", "--keys-dir", w.keysDir())
	m.Stop()
	if !withdrawn(m) || exists(w.keysDir(), "acme.jwk") {
		t.Fatal("the files or keys are still usable")
	}
	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "1 of 1 node\n$")

	n.Pause()
	m.Start()
	m.Logs("waiting for the first state")
	if !withdrawn(m) {
		t.Error("the mirror serves files before a member knows of it")
	}
	n.Resume()
	serves(t, m, "acme", "web")
	wantOutput(t, w.run("client enable web -t acme --wait-all"), 0, "1 of 1 mirror\n$")
}

func TestMirrorWithoutAMemberConnectsForItsGoodbye(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	killed := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	killed.Kill()
	w.unconfirmed("0 of 1 mirror")

	m, err := mirror.Open(mirror.Config{
		Servers: []string{w.Address(n)}, DataDir: killed.Dir, Host: "m", WithdrawOnStop: true,
		Token: func() (pki.Token, error) { return pki.ParseToken(bytes.TrimSpace(read(t, killed.TokenFile))) },
	})
	check(t, err)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	check(t, errors.Join(m.Run(stopped), m.Close()))
	if !withdrawn(killed) {
		t.Error("the files are still usable")
	}
	wantOutput(t, w.run("client enable web -t acme --wait-all"), 0, "1 of 1 node\n$")
}

func TestDamagedListOfMirrorsFailsWaitAll(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	n.Stop()
	check(t, os.WriteFile(filepath.Join(n.Dir, "mirrors.json"), []byte(`{"format": 1, "mirr`), 0o600))
	n.Start()
	w.unconfirmed("unconfirmed: mirror unknown/lost-on-n1 ")
	w.run("cluster dismiss unknown/lost-on-n1")
	w.run("client enable web -t acme --wait-all")
}

func TestWaitWarnsIfNoMirrorOfALoginHasConfirmed(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	const revoke, warning = "session revoke -t acme --all --yes --wait-all", "no mirror of tenant acme has confirmed"
	w.run(`tenant update acme --set login={"upstream":"corp","allow":[{"groups":"eng"}]}`)
	if r := w.run("client disable web -t beta --wait-all"); strings.Contains(r.Stderr, "warning") {
		t.Errorf("a tenant without a login causes a warning:\n%s", r.Stderr)
	}
	w.StartMirror("other", w.MirrorToken("shop", "-t", "beta"))
	archive := filepath.Join(w.Dir, "archive.tgz")
	w.run("snapshot save", archive)
	w.run("client enable web -t beta")
	for _, command := range []string{"restore --yes --wait-all " + archive, revoke} {
		if r := w.run(command); !strings.Contains(r.Stderr, warning) {
			t.Errorf("%s does not warn:\n%s", command, r.Stderr)
		}
	}
	w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	if r := w.run(revoke); strings.Contains(r.Stderr, "warning") {
		t.Errorf("a confirmed change causes a warning:\n%s", r.Stderr)
	}

	r := w.try("restore --offline", archive, "--data-dir", filepath.Join(w.Dir, "new"), "--cluster-key-file", filepath.Join(w.Nodes[0].Dir, "cluster.key"))
	require.Zero(t, r.Exit, r.Stderr)
	assert.Regexp(t, `(?s)^[^\n]*revoke them again.*session revoke -t SLUG --all.*if you have mirrors`, r.Stderr,
		"an offline restore mentions the revocations first, and then the mirrors")
	assert.NotContains(t, r.Stderr, "--all --wait-all", "no mirror can connect to the new cluster yet")
}
