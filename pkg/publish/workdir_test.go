package publish

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

func TestWorkDirectoryIsRemovedWhenIdle(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := acme(t)
	p := open(t, dir)
	p.work.idleTime = 20 * time.Millisecond
	first, _ := w.image()
	p.Start(first)
	wait(t, p, first.Index)
	w.set(store.ClientPath("acme", "web"), 2)
	img := w.publish(p)
	poll.Until(t, patience, "restore.tmp is gone", func() bool {
		_, err := os.Lstat(filepath.Join(dir, workDirName))
		return errors.Is(err, fs.ErrNotExist)
	})
	wantFiles(t, dir, img)
}

// The work directory is kept while the publisher is busy. If it is deleted, one
// attempt fails and the next recreates it.
func TestDeletedWorkDirectoryIsRecreated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := acme(t)
	p := open(t, dir)
	p.work.idleTime = time.Hour
	first, _ := w.image()
	p.Start(first)
	for n := uint64(2); n < 5; n++ {
		w.set(store.ClientPath("acme", fmt.Sprint("app", n)), n)
		img, changed := w.image()
		p.Publish(img, changed)
		poll.Until(t, patience, "the files hold it", func() bool { return p.Status().PublishedIndex >= img.Index })
		wantFiles(t, dir, img)
		if err := os.RemoveAll(filepath.Join(dir, workDirName)); err != nil {
			t.Fatal(err)
		}
	}
}

// A file that could not be deleted stays until the next start. If the directory's removal stayed due, the
// publisher would retry it without a pause.
func TestWorkDirectoryWithALeftoverIsNotRemovedAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := open(t, dir)
	require.NoError(t, p.work.open())
	require.NoError(t, os.WriteFile(filepath.Join(dir, workDirName, "leftover"), nil, 0o600))

	p.work.removeIfEmpty()
	_, due := p.work.nextDeletion()
	assert.False(t, due, "a deletion is due")
	assert.NoError(t, p.work.open(), "using the directory again")
}
