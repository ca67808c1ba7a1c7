package member

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// interruptRecovery runs a recovery that fails after its commit point, when it replaces node.json.
func interruptRecovery(t *testing.T, dir string) {
	t.Helper()
	s, err := recovery.Survey(dir, nil)
	require.NoError(t, err)
	defer s.Close()

	identity, aside := filepath.Join(dir, "node.json"), filepath.Join(dir, "aside")
	require.NoError(t, os.Rename(identity, aside))
	require.NoError(t, os.Mkdir(identity, 0o700))
	_, err = s.Recover(time.Now())
	require.ErrorContains(t, err, "node.json")
	require.NoError(t, os.Remove(identity))
	require.NoError(t, os.Rename(aside, identity))
}

// recoveriesLogged returns the audit records of recoveries in a data directory.
func recoveriesLogged(t *testing.T, dir string) (records []audit.Line) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, datadir.AuditDir, "audit*"))
	require.NoError(t, err)
	require.NotEmpty(t, paths, "files of the audit log")
	for _, path := range paths {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		for text := range bytes.Lines(content) {
			var line audit.Line
			require.NoError(t, json.Unmarshal(text, &line))
			if line.Type == "recover" {
				records = append(records, line)
			}
		}
	}
	return records
}

// The start that finishes a recovery logs it exactly once, even if that start then fails.
func TestRecoveryThatAStartFinishesIsAudited(t *testing.T) {
	for name, portTaken := range map[string]bool{"the start succeeds": false, "the start fails": true} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(tempdir.Short(t), "n1")
			startAndStop := func(listen string) error {
				m, err := Open(t.Context(), Options{Node: node.Config{Dir: dir, Name: "n1", Listen: listen, Log: slog.New(slog.DiscardHandler)}})
				if err != nil {
					return err
				}
				require.NoError(t, m.Serve(filepath.Join(dir, "cpctl.sock")))
				poll.Until(t, time.Minute, "the cluster exists", func() bool { _, known := m.Node.Age(); return known })
				return m.Close()
			}
			require.NoError(t, startAndStop("127.0.0.1:0"))
			interruptRecovery(t, dir)

			if portTaken {
				taken, err := net.Listen("tcp", "127.0.0.1:0")
				require.NoError(t, err)
				defer taken.Close()
				require.Error(t, startAndStop(taken.Addr().String()))
			}
			require.NoError(t, startAndStop("127.0.0.1:0"))
			require.NoError(t, startAndStop("127.0.0.1:0"))

			records := recoveriesLogged(t, dir)
			require.Len(t, records, 1)
			assert.Equal(t, "n1", records[0].Node)
			assert.Equal(t, "node/n1", records[0].Target)
			assert.Equal(t, audit.OK, records[0].Result)
			assert.Regexp(t, `^generation 2, recovery \S+; excluded members: none`, records[0].Message)
		})
	}
}
