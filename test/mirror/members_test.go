//go:build integration

package mirror

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// memberOf returns the node that a mirror is connected to, and the other nodes.
func memberOf(w world, m *live.Mirror) (member *live.Node, others []*live.Node) {
	m.Logs("msg=connected")
	name := m.Member()
	i := slices.IndexFunc(w.Nodes, func(n *live.Node) bool { return n.Name == name })
	return w.Nodes[i], slices.Delete(slices.Clone(w.Nodes), i, i+1)
}

func TestMirrorFailsOverToDiscoveredMember(t *testing.T) {
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))

	// --server names only n1, and the mirror restarts while n1 is down.
	m.Stop()
	w.Nodes[0].Stop()
	m.Start()
	w.addClient("acme", "second")
	serves(t, m, "acme", "second")

	w.Nodes[0].Start()
	w.Await(w.Nodes[0])
	member, others := memberOf(w, m)
	member.Kill()
	w.addClient("acme", "third")
	serves(t, m, "acme", "third")
	m.Matches(others[0], "acme")
}

func TestMirrorLeavesMemberWithoutLeader(t *testing.T) {
	long.Test(t)
	t.Parallel()
	w := populate(t, live.FoundApart(t, 3))
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	member, others := memberOf(w, m)
	for _, other := range others {
		w.Net.Cut(member, other)
		w.Net.Cut(other, member)
	}

	w.Must(others[0].Server(), "client", "create", "later", "-t", "acme", "--confidential", "--grant-type", "client_credentials")
	m.Logs("leaving a member that has no leader or is behind")
	serves(t, m, "acme", "later")
}

func TestMemberWithoutALeaderAdmitsANewMirror(t *testing.T) {
	long.Test(t)
	t.Parallel()
	w := populate(t, live.Found(t, 3))
	token := w.MirrorToken("login", "-t", "acme", "--signing-keys")
	w.Settled()
	w.Nodes[1].Kill()
	w.Nodes[2].Kill()
	until(t, "n1 has no leader", func() bool { return w.Status().Leader == "" })

	m := w.StartMirror("m", token, "--keys-dir", w.keysDir())
	m.Matches(w.Nodes[0], "acme")
	if !exists(w.keysDir(), "acme.jwk") {
		t.Error("the key is missing")
	}
}

func TestMirrorAcceptsAnOlderStateOnlyAfterARecovery(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	token := w.MirrorToken("login", "-t", "acme")
	n.Stop()
	backup := filepath.Join(w.Dir, "backup")
	check(t, os.CopyFS(backup, os.DirFS(n.Dir)))

	n.Start()
	w.Await(n)
	m := w.StartMirror("m", token)
	for _, id := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "lost"} {
		w.addClient("acme", id)
	}
	serves(t, m, "acme", "lost")

	// Roll the node's directory back to the backup. CopyFS does not preserve
	// modes.
	n.Stop()
	check(t, os.RemoveAll(n.Dir))
	check(t, os.Rename(backup, n.Dir))
	check(t, filepath.WalkDir(n.Dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			return os.Chmod(path, 0o700)
		}
		return errors.Join(err, os.Chmod(path, 0o600))
	}))
	n.Start()
	m.Logs("reason=behind")
	check(t, lookup(m.Data(), "acme", "lost"))

	n.Stop()
	r, err := live.Run(w.Dir, nil, "recover", "run", "--dir", n.Dir, "--node", n.Name, "--yes")
	if check(t, err); r.Exit != 0 {
		t.Fatalf("recover: exit %d\n%s", r.Exit, r.Stderr)
	}
	n.Start()
	m.Logs("the cluster was recovered")
	until(t, "the lost client is gone", func() bool { return errors.Is(lookup(m.Data(), "acme", "lost"), reader.ErrNotFound) })
	w.addClient("acme", "later")
	serves(t, m, "acme", "later")
	m.Matches(n, "acme")
}
