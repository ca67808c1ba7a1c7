package cmd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// A user without a node of their own is pointed to the system-wide node, unless the
// command line selects a node.
func TestSystemWideNodeIsSuggestedIfTheUserHasNoNode(t *testing.T) {
	system, home := t.TempDir(), t.TempDir()
	w := clitest.NewWorld()
	w.Env["HOME"] = home
	here := func(e *cli.Env) { e.System = system }
	asked := func(args ...string) string {
		t.Helper()
		if r := w.With(here, append([]string{"tenant", "list"}, args...)...); r.Code != 0 {
			t.Fatalf("%v: exit %d, %s", args, r.Code, r.Err)
		}
		return w.Other
	}

	if got := asked(); got != system {
		t.Errorf("by default: %q, want %q", got, system)
	}
	if got := asked("--data-dir", filepath.Join(home, "n1")); got != "" {
		t.Errorf("with --data-dir: %q", got)
	}
	if got := asked("-s", "unix:"+home+"/cpctl.sock"); got != "" {
		t.Errorf("with a server: %q", got)
	}

	own := filepath.Join(home, ".local", "state", "cpctl")
	if err := os.MkdirAll(own, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(own, "node.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := asked(); got != "" {
		t.Errorf("of a user who has a node: %q", got)
	}
}

// A default relative to the working directory would select a different data directory
// in each place.
func TestDataDirIsRequiredWithoutAHome(t *testing.T) {
	for _, home := range []string{"", "relative"} {
		for _, args := range []string{"node", "tenant list", "restore backup.tgz --offline"} {
			w := clitest.NewWorld()
			w.Env = map[string]string{"HOME": home, "XDG_STATE_HOME": ""}
			r := w.Run(strings.Fields(args)...)
			assert.Equal(t, 2, r.Code, "%s with HOME %q", args, home)
			assert.Contains(t, r.Err, "--data-dir", "%s with HOME %q", args, home)
			assert.Empty(t, w.Dialed, "%s with HOME %q", args, home)
		}
	}
}

func TestLeaveRefusesBesideAForbiddenSocket(t *testing.T) {
	system := tempdir.Short(t)
	socket := filepath.Join(system, "cpctl.sock")
	w := clitest.NewWorld().At(t, config.Context{Name: "prod", Servers: []string{"h:1"}})
	asUser := func(e *cli.Env) {
		e.System = system
		e.Dial = func(o rpc.Options) cli.Cluster {
			if o.Servers[0] == "unix:"+socket {
				return &clitest.Fake{Fail: store.ErrDenied}
			}
			return w.Fake
		}
	}
	if r := w.With(asUser, "cluster", "leave", "--yes"); r.Code != 0 {
		t.Fatalf("without a local node: %+v", r)
	}

	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if err := os.Chmod(socket, 0); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 { // root may open any socket, so the commands run as another user
		const nobody = 65534
		for path := w.Config(); path != filepath.Dir(w.Env["HOME"]); path = filepath.Dir(path) {
			if err := os.Chown(path, nobody, nobody); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Chown(system, nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	privilege.Drop(t, func() {
		if r := w.With(asUser, "cluster", "leave", "--yes"); r.Code != 8 || !strings.Contains(r.Err, socket) {
			t.Errorf("beside the node: %+v", r)
		}
		if r := w.With(asUser, "cluster", "leave", "--yes", "--server", "h:1"); r.Code != 0 {
			t.Errorf("with --server: %+v", r)
		}
	})
}
