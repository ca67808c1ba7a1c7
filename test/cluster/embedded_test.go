//go:build integration

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// embed starts a member in this process, in the directory of n.
func embed(t *testing.T, n *live.Node, cfg embedded.Config) *embedded.Member {
	t.Helper()
	cfg.Dir, cfg.Name, cfg.Listen, cfg.HeartbeatTimeout = n.Dir, n.Name, live.ReserveAddress(t), 2*time.Second
	m, err := embedded.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

func TestEmbeddedMemberIsManagedByTheCommand(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	n := c.Add()
	m := embed(t, n, embedded.Config{})
	cpctl := func(args ...string) string { return string(c.Must(n.Server(), args...).Stdout) }

	cpctl("tenant", "create", "acme")
	archive := filepath.Join(c.Dir, "saved.tgz")
	cpctl("snapshot", "save", archive)
	created := live.Decode[live.Written](t, c.Must(n.Server(), "scope", "create", "undone", "-t", "acme", "-o", "json"))
	cpctl("undo", strconv.FormatUint(created.Revision, 10), "--yes")
	if got := cpctl("history", "scope/acme/undone"); !strings.Contains(got, "deleted") {
		t.Errorf("the history lacks the deletion:\n%s", got)
	}
	cpctl("tenant", "create", "mistake")
	cpctl("restore", archive, "--yes")
	if got := cpctl("watch", "--state", filepath.Join(c.Dir, "seen"), "--timeout", "3s", "-o", "json"); !strings.Contains(got, "tenant/acme") || strings.Contains(got, "mistake") {
		t.Errorf("watch does not show the restored state:\n%s", got)
	}

	token := filepath.Join(c.Dir, "m.token")
	cpctl("token", "create", "--role", "mirror", "--name", "m", "-t", "acme", "--out", token)
	mirror := c.AddMirror("m", token)
	mirror.Servers = m.Address()
	mirror.Start()
	mirror.Ready()
	cpctl("scope", "create", "mirrored", "-t", "acme")
	mirror.Matches(n, "acme")

	// An ordinary node opens the member's directory.
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	n.Start()
	cpctl("scope", "get", "mirrored", "-t", "acme")
}

func TestEmbeddedMemberSharesAClusterWithNodes(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 2)
	first, second := c.Nodes[0], c.Nodes[1]
	guest := c.Add()
	file := filepath.Join(c.Dir, "guest.token")
	c.Must(first.Server(), "token", "create", "--role", "node", "--name", guest.Name, "--out", file)
	token, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m := embed(t, guest, embedded.Config{Join: []string{c.Address(first)}, Token: token})
	canLoseOne := func() bool { return c.StatusAt(first).CanLose == 1 }
	poll.Until(t, live.Patience, "the member is a voter", canLoseOne)

	// A member opens an ordinary node's directory, at another address.
	second.Stop()
	embed(t, second, embedded.Config{})
	c.Must(second.Server(), "tenant", "create", "acme")
	c.Must(guest.Server(), "tenant", "get", "acme")
	poll.Until(t, live.Patience, "all three are voters", canLoseOne)

	c.Must(guest.Server(), "cluster", "leave", "--yes")
	if err := m.Wait(t.Context()); !errors.Is(err, members.ErrLeft) {
		t.Errorf("Wait = %v, want ErrLeft", err)
	}
}
