//go:build integration

package daemon

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// A revocation waits while the upload hangs, and is then in the archive that a rebuild chooses.
func TestBackupOnChangeUploadsARevocation(t *testing.T) {
	t.Parallel()
	c := live.New(t)
	bucket, hang := t.TempDir(), filepath.Join(c.Dir, "hang")
	upload := `while test -e ` + hang + `; do sleep 0.1; done; cp "$1" ` + bucket
	n := c.Add("--http", "127.0.0.1:0", "--backup-dir", t.TempDir(), "--backup-exec", upload, "--backup-on-change")
	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "create", "acme")
	c.Must(n.Server(), "client", "create", "batch", "-t", "acme", "--grant-type", "client_credentials")
	poll.Until(t, live.Patience, "the first changes are uploaded", func() bool { return unsavedSeconds(t, n) == 0 })

	require.NoError(t, os.WriteFile(hang, nil, 0o600))
	rotated := live.Decode[mutation.Answer](t, c.Must(n.Server(), "client", "secret", "rotate", "batch", "-t", "acme", "--overlap", "0s", "-o", "json"))
	poll.Until(t, live.Patience, "the gauge rises beyond the pause", func() bool { return unsavedSeconds(t, n) > 7 })
	require.NoError(t, os.Remove(hang))
	poll.Until(t, live.Patience, "the revocation is uploaded", func() bool { return unsavedSeconds(t, n) == 0 })

	assert.Regexp(t, `^\S+/cpctl-\S+\.tgz\n$`, string(c.Must(n.Server(), "snapshot", "list", "-o", "name").Stdout), "snapshot list")
	n.Kill()

	chosen := filepath.Join(c.Dir, "backup.tgz")
	c.Must("", "snapshot", "copy", bucket, chosen)
	info, err := snapshot.Verify(chosen)
	require.NoError(t, err)
	assert.Equal(t, rotated.Revision, info.Revision, "the revision of the chosen archive")
}

func TestBackupOnChangeHasNoGaugeByDefault(t *testing.T) {
	t.Parallel()
	n := live.Found(t, 1, "--http", "127.0.0.1:0", "--backup-dir", t.TempDir()).Nodes[0]
	var metrics string
	poll.Until(t, live.Patience, "the node has the metrics of backups", func() bool {
		_, metrics = getMonitor(t, n, "/metrics")
		return regexp.MustCompile(`(?m)^cpctl_backup_failing `).MatchString(metrics)
	})
	assert.NotContains(t, metrics, "cpctl_backup_unsaved_seconds")
}

// unsavedSeconds returns the gauge cpctl_backup_unsaved_seconds, or -1 if the node does not serve it.
func unsavedSeconds(t *testing.T, n *live.Node) float64 {
	t.Helper()
	_, metrics := getMonitor(t, n, "/metrics")
	match := regexp.MustCompile(`(?m)^cpctl_backup_unsaved_seconds (\S+)$`).FindStringSubmatch(metrics)
	if match == nil {
		return -1
	}
	seconds, err := strconv.ParseFloat(match[1], 64)
	require.NoError(t, err)
	return seconds
}
