//go:build integration

package live

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

func TestMain(m *testing.M) {
	if os.Getenv(runAsPeer) != "" {
		fmt.Fprintln(os.Stderr, peer(os.Args[2:]))
		os.Exit(1)
	}
	Main(m)
}

// A node uses the directory, environment and wrapper command that the test
// sets. Signals and exit codes pass through the wrapper.
func TestNodeUsesItsDirectoryEnvironmentAndWrapper(t *testing.T) {
	t.Parallel()
	elsewhere := tempdir.Short(t)
	c := New(t)
	n := c.Add()
	n.Dir = filepath.Join(elsewhere, "d")
	n.Env = []string{"CPCTL_LOG_FORMAT=json"}
	n.Wrap = []string{"sh", "-c", `echo "in front of $3" >&2; exec "$0" "$@"`}
	c.Found()
	c.Must(n.Server(), "tenant", "create", "acme")
	if files := c.Identical(); files["tenants/acme/tenant.json"] == nil {
		t.Errorf("%d files, and no tenant", len(files))
	}
	environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", n.PID()))
	if err != nil || !bytes.Contains(environ, []byte("CPCTL_LOG_FORMAT=json\x00")) {
		t.Errorf("the environment is %q, %v", environ, err)
	}
	if log := n.LogTail(); !strings.Contains(log, "in front of "+n.Dir) || !strings.Contains(log, `{"time":`) {
		t.Errorf("the log says\n%s", log)
	}

	// A second node on the same directory exits with an error.
	second := &Node{Name: n.Name, Dir: n.Dir, Log: filepath.Join(c.Dir, "second.log"), t: t, address: loopback.Host() + ":0", thread: launches()}
	second.Start()
	second.Ends(1)
	second.close()

	n.Kill()
	n.Start()
	c.Await(n)
	n.Stop()
	if n.Running() || n.ExitCode() != 0 {
		t.Errorf("stopped with exit %d", n.ExitCode())
	}
}

// An unexpected exit or a data race in a node fails the test that owns it.
func TestUnexpectedExitOrRaceFailsTheTest(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		wrap string // shell command to run instead of the node
		do   func(*Node)
		want string
	}{
		{"unexpected exit", "exit 13", func(n *Node) { <-n.process.exited; n.close() }, "node n1 ended by itself: exit status 13"},
		{"wrong exit code", "exit 12", func(n *Node) { n.Ends(13) }, "node n1: exit 12, want 13"},
		{"exit before Kill", "exit 13", func(n *Node) { <-n.process.exited; n.Kill() }, "node n1 was to run until it is killed, and ended with exit 13"},
		{"data race", "echo WARNING: DATA RACE; exec sleep 60", func(n *Node) {
			poll.Until(t, Patience, "it says so", func() bool { return n.LogTail() != "" })
			n.close()
		}, "node n1: WARNING: DATA RACE"},
		{"expected exit", "exit 13", func(n *Node) { n.Ends(13); n.close() }, ""},
		{"Off accepts any exit", "exit 13", func(n *Node) { n.Off(); n.close() }, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			recorder := &failureRecorder{TB: t}
			n := New(t).Add()
			n.t = recorder
			n.Wrap = []string{"sh", "-c", tt.wrap}
			n.Start()
			tt.do(n)
			n.Off()
			if got := strings.Join(recorder.failures, "\n"); !strings.HasPrefix(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("said %q, want %q", got, tt.want)
			}
		})
	}
}

// failureRecorder records failures instead of failing the test.
type failureRecorder struct {
	testing.TB
	failures []string
}

func (l *failureRecorder) Errorf(format string, args ...any) {
	l.failures = append(l.failures, fmt.Sprintf(format, args...))
}
func (l *failureRecorder) Fatalf(format string, args ...any) { l.Errorf(format, args...) }

func TestArgsAddsFlagsBeforeTheEndOfFlags(t *testing.T) {
	for args, want := range map[string]string{
		"key list --timeout=1s": "key list --timeout=1s -s unix:n1",
		"key get -- --timeout":  "key get -s unix:n1 --timeout " + Patience.String() + " -- --timeout",
	} {
		if got := strings.Join(Args("unix:n1", strings.Fields(args)...), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
