//go:build integration

package daemon

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

func crashMarker(n *live.Node) string { return filepath.Join(n.Dir, "node.running") }

// loggedCrashes counts the warnings about a crash in all runs of a node. The log is written in the background, so
// it can lag behind the ready line, and is complete only after the node has stopped.
func loggedCrashes(t *testing.T, n *live.Node) int {
	return strings.Count(logOf(t, n), `level=WARN msg="this node has started again after an unclean stop`)
}

// startUntilReady starts a node, and waits for the ready line of this run.
func startUntilReady(t *testing.T, n *live.Node) {
	t.Helper()
	before, _ := os.ReadFile(n.Log) // it is missing before the first start
	n.Start()
	poll.Until(t, live.Patience, "the node is ready", func() bool { return strings.Contains(logOf(t, n)[len(before):], "ready: ") })
}

// takenAddress returns an address on which no node can listen.
func takenAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// failToListen starts a node on a port that is taken, and waits for its exit.
func failToListen(t *testing.T, n *live.Node) {
	t.Helper()
	flags := n.Flags
	n.Flags = slices.Concat(flags, []string{"--listen", takenAddress(t)})
	n.Start()
	n.Ends(1)
	n.Flags = flags
}

func TestCrashIsLoggedOnceAtTheNextStart(t *testing.T) {
	t.Parallel()
	n := live.New(t).Add()
	n.Wrap = []string{"sh", "-c", `umask 0; exec "$0" "$@"`}
	startUntilReady(t, n)
	info, err := os.Stat(crashMarker(n))
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o600), info.Mode())

	for i, step := range []struct {
		end  func()
		want int
	}{{n.Stop, 0}, {n.Kill, 1}, {n.Kill, 2}, {n.Stop, 2}} {
		step.end()
		startUntilReady(t, n)
		poll.Until(t, live.Patience, "the crash is logged", func() bool { return loggedCrashes(t, n) >= step.want })
		assert.Equal(t, step.want, loggedCrashes(t, n), "after run %d", i+1)
	}
	n.Stop()
	assert.Equal(t, 2, loggedCrashes(t, n), "in the complete log")
}

func TestCrashIsLoggedAfterAStartThatFailedEarly(t *testing.T) {
	t.Parallel()
	n := live.New(t).Add()
	startUntilReady(t, n)
	n.Kill()
	failToListen(t, n)
	startUntilReady(t, n)
	n.Stop()
	assert.Equal(t, 1, loggedCrashes(t, n))
}

func TestCrashMarkerIsRemovedByAStartThatFailsLate(t *testing.T) {
	t.Parallel()
	n := live.New(t).Add()
	startUntilReady(t, n)
	n.Kill()

	// The member opens, but cannot replace a directory with its socket.
	socket := filepath.Join(n.Dir, "cpctl.sock")
	require.NoError(t, os.Remove(socket))
	require.NoError(t, os.MkdirAll(filepath.Join(socket, "content"), 0o700))
	n.Start()
	n.Ends(1)
	assert.Equal(t, 1, loggedCrashes(t, n))
	assert.NoFileExists(t, crashMarker(n))
}

func TestCrashMarkerIsRemovedByAMemberThatLeaves(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 2)
	n := c.Followers()[0]
	require.FileExists(t, crashMarker(n))
	c.Must(c.Leader().Server(), "cluster", "remove", n.Name, "--yes")
	n.Ends(1)
	assert.NoFileExists(t, crashMarker(n))
}

// Neither a second process in the directory nor a copy of the directory starts, or reports a crash.
func TestCrashMarkerOfARunningNodeIsLeftAlone(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 2)
	n := c.Nodes[1]
	copied := filepath.Join(c.Dir, "copy")
	n.Pause()
	out, err := live.LocalCommand("cp", "-a", n.Dir, copied).CombinedOutput()
	n.Resume()
	require.NoError(t, err, "%s", out)

	for dir, reason := range map[string]string{n.Dir: "is in use", copied: "is a copy"} {
		r, err := live.Run(c.Dir, nil, "node", "--data-dir", dir, "--name", n.Name, "--listen", "127.0.0.1:0")
		require.NoError(t, err)
		assert.Contains(t, r.Stderr, reason)
		assert.NotContains(t, r.Stderr, "unclean stop")
		assert.FileExists(t, filepath.Join(dir, "node.running"))
	}
}

func TestCrashMarkerDoesNotPreventAnOfflineRestoreAfterAFailedFirstStart(t *testing.T) {
	t.Parallel()
	c, source := start(t)
	archive := filepath.Join(c.Dir, "state.tgz")
	c.Must(source.Server(), "snapshot", "save", archive)

	n := c.Add()
	failToListen(t, n)
	r, err := live.Run(c.Dir, nil, "restore", archive, "--offline", "--data-dir", n.Dir, "--name", n.Name,
		"--cluster-key-file", filepath.Join(source.Dir, "cluster.key"))
	require.NoError(t, err)
	require.Zero(t, r.Exit, r.Stderr)
	startUntilReady(t, n)
	n.Stop()
	assert.Zero(t, loggedCrashes(t, n))
}

func TestFailedStartIsARecordInAJSONLog(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name   string
		args   []string
		reason string
	}{
		{"taken port", []string{"node", "--listen", takenAddress(t)}, "address already in use"},
		{"invalid flag", []string{"node", "--log-level", "loud"}, "--log-level"},
		{"mirror", []string{"mirror", "--log-level", "loud"}, "--log-level"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := live.New(t)
			run := func(format string) *live.Result {
				args := slices.Concat(test.args, []string{"--data-dir", filepath.Join(c.Dir, "dir"), "--log-format", format})
				r, err := live.Run(c.Dir, nil, args...)
				require.NoError(t, err)
				return r
			}
			text, structured := run("text"), run("json")
			assert.Regexp(t, "^cpctl: ", text.Stderr)
			line, rest, _ := strings.Cut(structured.Stderr, "\n")
			assert.Equal(t, text.Stderr, rest, "the lines after the record")

			var record struct {
				Level, Error string
				ExitCode     int `json:"exit_code"`
			}
			require.NoError(t, json.Unmarshal([]byte(line), &record), line)
			assert.Equal(t, "ERROR", record.Level)
			assert.Contains(t, record.Error, test.reason)
			assert.Equal(t, text.Exit, record.ExitCode)
			assert.Equal(t, text.Exit, structured.Exit)
		})
	}
}

func TestLogNamesItsNodeAndVersion(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	n := c.Add("--log-format", "json")
	startUntilReady(t, n)
	c.Await(n)
	self := c.Status().Nodes[0]
	n.Stop()

	type record struct{ Msg, Name, Node, Address, Version string }
	var records []record
	for line := range strings.Lines(logOf(t, n)) {
		var r record
		if json.Unmarshal([]byte(line), &r) == nil { // the ready line is not JSON
			records = append(records, r)
		}
	}
	assert.Contains(t, records, record{"opened the data directory", self.Name, self.ID, self.Address, self.Version})
	assert.NotContains(t, logOf(t, n), `"level":"ERROR"`, "after a clean stop")
}

func TestInvalidVariableIsARecordInAJSONLog(t *testing.T) {
	t.Parallel()
	n := live.New(t).Add()
	n.Env = []string{"CPCTL_BACKUP_KEEP=many", "CPCTL_LOG_FORMAT=json"}
	n.Start()
	n.Ends(2)
	assert.Contains(t, logOf(t, n), `"level":"ERROR","msg":"the node cannot start","error":"invalid CPCTL_BACKUP_KEEP`)
}
