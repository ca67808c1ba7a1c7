//go:build linux

package cmd

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/privilege"
)

// mountWithoutModes returns a directory in which every file is readable by all, as in a shared folder.
func mountWithoutModes(t *testing.T) string {
	if _, err := exec.LookPath("bindfs"); err != nil {
		t.Skip("needs bindfs")
	}
	privilege.NeedRoot(t, "mount a directory")
	source, dir := t.TempDir(), t.TempDir()
	if out, err := exec.Command("bindfs", "--perms=a+rwX", source, dir).CombinedOutput(); err != nil {
		t.Skipf("cannot mount: %s", out)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

func TestNoPrivateFileIsWrittenWhereModesAreIgnored(t *testing.T) {
	shared, c := mountWithoutModes(t), startCluster(t)
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"manifest": "{kind: client, tenant: acme, client_id: job, grant_types: [client_credentials]}"})
	c.must(t, "key rotate -t acme", "client create acme/batch"+serviceFlags+"--secret-out secret", "snapshot save archive",
		"token create --role reader --name ana --out token", "login "+c.address+" --token-file token --config login")
	before := c.must(t, "history -o json") + c.must(t, "token list -o name")

	lines := []string{"apply -f manifest --secrets-out " + shared}
	for name, writer := range fileWriters {
		if name != "diff" {
			lines = append(lines, name+" "+writer.args+" "+shared+"/file")
		}
	}
	for _, line := range lines {
		r := c.run(line)
		assert.Equal(t, 8, r.Code, "%s: %s", line, r.Err)
		assert.Contains(t, r.Err, "instead of 0600", line)
		assert.NoFileExists(t, shared+"/file", line)
	}
	assert.Equal(t, before, c.must(t, "history -o json")+c.must(t, "token list -o name"))
	entries, err := os.ReadDir(shared)
	require.NoError(t, err)
	for _, entry := range entries {
		assert.False(t, strings.HasPrefix(entry.Name(), ".cpctl-"), "%s was left behind", entry.Name())
	}

	c.must(t, "diff -f manifest --secrets-out secrets --out "+shared+"/plan", "cluster export-key --stop-on-warning=false --out "+shared+"/key")
}
