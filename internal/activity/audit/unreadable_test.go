package audit

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// makeUnreadable replaces the last file that matches a pattern with a link to itself, which not even root can
// open. The result reverts that.
func makeUnreadable(t *testing.T, pattern string) (revert func()) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, files)
	path, aside := files[len(files)-1], filepath.Join(t.TempDir(), "aside")
	require.NoError(t, errors.Join(os.Rename(path, aside), os.Symlink(path, path)))
	return func() { require.NoError(t, os.Rename(aside, path)) }
}

// A copy that counts as damaged is deleted and fetched again, which may no longer be possible.
func TestUnreadableCopyIsNotReportedDamaged(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"*.jsonl", copyInfoFile} {
		synctest.Test(t, func(t *testing.T) {
			l := openHolder(t, 0)
			appendCopy(t, l, "id1", rawLines(t, 10, Options{}))
			_, err := l.CompleteCopy("id1")
			require.NoError(t, err)

			revert := makeUnreadable(t, filepath.Join(l.opts.Dir, copiesDir, "id1", pattern))
			copies, err := l.Copies()
			require.NoError(t, err)
			assert.Empty(t, copies, "with %s unreadable", pattern)
			assert.ErrorIs(t, l.AppendCopy("id1", "n1", nil), syscall.ELOOP)

			revert()
			copies, err = l.Copies()
			require.NoError(t, err)
			assert.True(t, copies[0].Complete, "Complete after the error has ended")
		})
	}
}

// After a crash within a rotation, only the previous file has the last sequence number.
func TestUnreadablePreviousFileRepeatsNoSequenceNumber(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := written(t, 20, Options{fileBytes: 2000})
		require.NoError(t, os.Truncate(filepath.Join(dir, current), 0))

		revert := makeUnreadable(t, filepath.Join(dir, "audit-*.jsonl"))
		l := Open(Options{Dir: dir, Node: "n1", Required: true})
		defer l.Close()
		require.Error(t, l.Ask(t.Context(), event(21)))

		revert()
		require.Eventually(t, func() bool { return l.Ask(t.Context(), event(22)) == nil }, time.Minute, time.Second)
		wantIntact(t, dir)
	})
}
