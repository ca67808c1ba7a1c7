package statedir

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cpctl/cpctl/internal/base/datadir"
)

const (
	othersWrite   = 0o022
	everyoneReads = 0o004
)

// makePrivate takes away other users' right to write to a state directory, with which they could log in as anybody.
// It also closes the files to them, because those hold the SSO's refresh tokens and the key that encrypts them.
// It tolerates a file that stays readable by its group.
func makePrivate(dir string) error {
	exposed, err := findExposed(dir)
	if err != nil {
		return err
	}
	for path, mode := range exposed {
		private := fs.FileMode(0o600)
		if mode.IsDir() {
			private = mode.Perm() & 0o700
		}
		switch err := datadir.Restrict(path, private); {
		case err != nil && mode&othersWrite != 0:
			return fmt.Errorf("other users can write to %s: %w", path, err)
		case err != nil && mode&everyoneReads != 0:
			return fmt.Errorf("everyone can read %s: %w", path, err)
		}
	}
	return nil
}

// findExposed returns the provider's own paths that it must restrict, with their modes. It returns an error if
// changing a mode would not keep other users out, or is not the provider's business.
func findExposed(dir string) (map[string]fs.FileMode, error) {
	exposed := map[string]fs.FileMode{}
	for _, name := range []string{".", storeFile, keyFile} {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil {
			continue // Open creates the file, or reports the error
		}
		owner, me, mode := int(info.Sys().(*syscall.Stat_t).Uid), os.Geteuid(), info.Mode()
		isWritable, isFile := mode&othersWrite != 0, !mode.IsDir()
		switch {
		case owner != me && owner != 0:
			return nil, fmt.Errorf("%s belongs to user %d, who could log in as anybody; run the provider as that user, or change the owner to %d",
				path, owner, me)
		case isWritable && (owner != me || mode&fs.ModeSticky != 0):
			return nil, fmt.Errorf("other users can write to %s, and could log in as anybody; use a subdirectory such as %s, "+
				"and move %s and %s there to keep the sessions", path, filepath.Join(dir, "state"), storeFile, keyFile)
		case isFile && owner != me && mode&everyoneReads != 0:
			return nil, fmt.Errorf("everyone can read %s, which belongs to root; change its owner to %d, or give only the provider's group access",
				path, me)
		case isWritable, isFile && owner == me && mode&0o077 != 0:
			exposed[path] = mode
		}
	}
	return exposed, nil
}
