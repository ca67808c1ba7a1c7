//go:build integration

package compat

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// A version before 0.4.0 rejects an encrypted directory as too new, and runs on it again once it
// is decrypted.
func TestEarlierVersionsRejectAnEncryptedDataDirectory(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, old := range versionsBelow(t, 4) {
		t.Run(old.name, func(t *testing.T) {
			t.Parallel()
			c := live.New(t)
			unlockFile := filepath.Join(c.Dir, "unlock.key")
			if err := os.WriteFile(unlockFile, []byte(strings.Repeat("5c", 32)), 0o600); err != nil {
				t.Fatal(err)
			}
			n := c.Add()
			startAndStop := func(v version, flags ...string) {
				v.runs(n)
				n.Flags = flags
				n.Start()
				c.Await(n)
				n.Stop()
			}
			contents := func() map[string][]byte {
				tree := map[string][]byte{}
				dir := os.DirFS(n.Dir)
				err := fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
					if err == nil && entry.Type().IsRegular() {
						tree[name], err = fs.ReadFile(dir, name)
					}
					return err
				})
				if err != nil {
					t.Fatal(err)
				}
				delete(tree, "lock") // the lock file holds a process ID, which changes at every start
				return tree
			}

			startAndStop(old)
			startAndStop(today, "--unlock-file", unlockFile)

			before := contents()
			old.runs(n)
			n.Flags = nil
			n.Start()
			n.Ends(12)
			if !strings.Contains(n.LogTail(), `format version "1.0+unlock-file"`) {
				t.Errorf("the reason is missing:\n%s", n.LogTail())
			}
			live.SameTree(t, "the data directory", contents(), before)

			startAndStop(today, "--unlock-file", unlockFile, "--decrypt-keys")
			startAndStop(old)
		})
	}
}
