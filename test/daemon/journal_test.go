//go:build integration && linux

package daemon

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
)

// failWithJournal runs a command line that fails, and returns its stderr. JOURNAL_STREAM names that stream, or else
// another one, as after a shell's redirection.
func failWithJournal(t *testing.T, line string, connected bool) string {
	t.Helper()
	home := t.TempDir()
	stderr, err := os.Create(filepath.Join(home, "stderr"))
	require.NoError(t, err)
	defer stderr.Close()
	var named syscall.Stat_t
	require.NoError(t, syscall.Stat(stderr.Name(), &named))
	if !connected {
		named.Ino++
	}

	command := exec.Command(live.Self(), strings.Fields(line)...)
	command.Dir, command.Stderr = home, stderr
	command.Env = live.Environ(home, fmt.Sprintf("JOURNAL_STREAM=%d:%d", named.Dev, named.Ino))
	require.Error(t, command.Run(), line)
	return read(t, stderr.Name())
}

func TestJournalGetsThePrioritiesOfServers(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"node --data-dir n --history-keep 30 --max-level 99":    `^<4>time=.* level=WARN .*\n<3>cpctl: --max-level .*\n<3>  use a level .*\n$`,
		"--data-dir n node --max-level 99 --log-format json":    `^<3>\{"time":.*"level":"ERROR".*\n<3>cpctl: .*\n<3>  use a level .*\n$`,
		"node --no-such-flag":                                   `^(<3>.*\n)+$`,
		"mirror --data-dir ~/m":                                 `^<4>time=.*\n(<3>.*\n)+$`,
		"gate --data-dir g -o json":                             `^(<3>.*\n)+$`,
		"dev --no-such-flag":                                    `^cpctl: `,
		"key export --all --follow --out-dir k --no-such-flag ": `^cpctl: `,
	} {
		assert.Regexp(t, want, failWithJournal(t, line, true), line)
		assert.NotRegexp(t, `<\d>`, failWithJournal(t, line, false), line)
	}
}
