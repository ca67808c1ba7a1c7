package publish

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// failOpens makes the attempts to open a directory with the given name fail if fails returns true.
// Attempts are numbered from 1. The test must not be parallel.
func failOpens(t *testing.T, name string, fails func(attempt int) bool) {
	attempts := 0
	openSubdir = func(parent int, base string) (int, error) {
		if base == name {
			attempts++
			if fails(attempts) {
				return -1, unix.EIO
			}
		}
		return disk.OpenDir(parent, base)
	}
	t.Cleanup(func() { openSubdir = disk.OpenDir })
}

// verifyAfterReboot runs a new publisher on the test's goroutine until it is idle or has failed.
func verifyAfterReboot(t *testing.T, dir string, img *store.Image) Status {
	p := open(t, dir, boot("boot-2"))
	p.firstImage = img
	for p.doNext() && p.failures == 0 {
	}
	return p.Status()
}

// A power failure has undone the removal of a client's file, and its directory cannot be opened for a moment.
func TestVerificationDoesNotTreatAnUnreadableDirectoryAsEmpty(t *testing.T) {
	for step, failing := range map[string]int{"listing": 1, "comparing": 2} {
		t.Run(step, func(t *testing.T) {
			w := newWorld(t)
			w.tenant("acme", 1, "deleted", "web")
			dir, _ := stopped(t, w)
			require.NoError(t, w.tx.Clients("acme").Delete("deleted"))
			img, _ := w.image()

			failOpens(t, "clients", func(attempt int) bool { return attempt == failing })
			require.True(t, verifyAfterReboot(t, dir, img).Ready, "Ready")
			wantFiles(t, dir, img)
		})
	}
}

// A directory that stays unreadable is reported, and does not hold back a deletion in another tenant.
func TestUnreadableDirectoryDoesNotBlockOtherTenants(t *testing.T) {
	w := acme(t)
	dir, _ := stopped(t, w)
	require.NoError(t, w.tx.Clients("acme").Delete("cli"))
	img, _ := w.image()

	failOpens(t, "beta", func(int) bool { return true })
	status := verifyAfterReboot(t, dir, img)
	assert.False(t, status.Ready, "Ready")
	assert.Equal(t, ReasonIOError, status.Reason)
	_, err := os.Lstat(filepath.Join(dir, dataName, store.ClientPath("acme", "cli")))
	assert.ErrorIs(t, err, os.ErrNotExist, "the deleted client's file")
}
