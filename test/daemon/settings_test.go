//go:build integration

package daemon

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
)

// settingWarnings returns the flags and variables with which the warnings in a JSON log begin.
func settingWarnings(t *testing.T, log string) (sources []string) {
	t.Helper()
	for line := range strings.Lines(log) {
		if strings.HasPrefix(line, "ready: ") { // from stdout
			continue
		}
		var record struct{ Level, Msg string }
		require.NoError(t, json.Unmarshal([]byte(line), &record), line)
		source, _, _ := strings.Cut(record.Msg, " ")
		if record.Level == "WARN" && (strings.HasPrefix(source, "--") || strings.HasPrefix(source, "CPCTL_")) {
			sources = append(sources, source)
		}
	}
	return sources
}

func TestDoubtfulSettingsOfANodeOnlyCauseWarnings(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	n := c.Add()
	files := filepath.Join(c.Dir, "files")
	common := []string{"CPCTL_LOG_FORMAT=json", "CPCTL_STOP_ON_WARNING=1", "STATE_DIRECTORY=" + n.Dir, "CPCTL_BACKUP_DIR=" + t.TempDir()}
	n.Flags = []string{"--heartbeat-timeout", "2000", "--election-timeout", "5000"}
	n.Env = append(common, "CPCTL_DATA_DIR=/ssd", "CPCTL_FILES_DIR="+files+" # tmpfs", "CPCTL_CERT_TTL=12m", "CPCTL_HISTORY_KEEP=30",
		"CPCTL_BACKUP_EXEC=wc -c # daily")
	n.Start()
	c.Await(n)
	assert.DirExists(t, files+" # tmpfs")
	awaitReason(t, c, n, "timeouts")
	c.Must(n.Server(), "cluster", "health", "--can-lose", "0")
	n.Stop()
	assert.Equal(t, []string{
		"CPCTL_DATA_DIR", "CPCTL_FILES_DIR", "CPCTL_CERT_TTL", "CPCTL_HISTORY_KEEP", "CPCTL_BACKUP_EXEC",
		"--heartbeat-timeout", "--election-timeout",
	}, settingWarnings(t, logOf(t, n)))

	// The advice of the warnings ends them.
	require.NoError(t, os.Truncate(n.Log, 0))
	require.NoError(t, os.Rename(files+" # tmpfs", files))
	n.Flags = []string{"--heartbeat-timeout", "2000ms"}
	n.Env = append(common, "CPCTL_FILES_DIR="+files, "CPCTL_CERT_TTL=360d", "CPCTL_HISTORY_KEEP=30d", "CPCTL_BACKUP_EXEC=test -s")
	n.Start()
	c.Await(n)
	awaitReason(t, c, n, "")
	n.Stop()
	assert.Empty(t, settingWarnings(t, logOf(t, n)))
}

func TestDoubtfulSettingsOfMirrorsAndGatesAreLogged(t *testing.T) {
	t.Parallel()
	c, n := start(t)
	c.Must(n.Server(), "tenant", "create", "acme")
	for _, m := range []*live.Mirror{
		c.AddMirror("m", c.MirrorToken("m", "-t", "acme")),
		c.AddGate("g", c.GateToken("g", "-t", "acme"), "-t", "acme", "--resource", "https://api.acme.example", "--listen", "127.0.0.1:0"),
	} {
		m.Env = []string{"CPCTL_LOG_FORMAT=json", "CPCTL_DATA_DIR=/ssd", "STATE_DIRECTORY=" + m.Dir}
		m.Flags = append(m.Flags, "--server", m.Servers+","+m.Servers)
		m.Start()
		m.Ready()
		m.Stop()
		assert.Equal(t, []string{"CPCTL_DATA_DIR", "--server"}, settingWarnings(t, m.Output()), m.Name)
	}
}
