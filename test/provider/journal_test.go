//go:build integration && linux

package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestJournalGetsThePrioritiesOfTheProvider(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	require.NoError(t, err)
	defer stderr.Close()
	var stream syscall.Stat_t
	require.NoError(t, syscall.Stat(stderr.Name(), &stream))

	cmd := providerCommand("--check", "--data-dir=~/missing")
	cmd.Dir, cmd.Stderr = dir, stderr
	cmd.Env = append(cmd.Environ(), fmt.Sprintf("JOURNAL_STREAM=%d:%d", stream.Dev, stream.Ino))
	require.Error(t, cmd.Run())
	assert.Regexp(t, `^<4>time=.* level=WARN .*\n<3>error: `, readFile(t, stderr.Name()))
}
