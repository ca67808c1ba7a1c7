package statedir

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cpctl/cpctl/internal/base/datadir"
)

// makePrivate takes away other users' right to write to a state directory, with which they could log in as anybody.
func makePrivate(dir string) error {
	writable, err := findWritable(dir)
	if err != nil {
		return err
	}
	for path, mode := range writable {
		if err := datadir.Restrict(path, mode.Perm()&0o700); err != nil {
			return fmt.Errorf("other users can write to %s: %w", path, err)
		}
	}
	return nil
}

// findWritable returns the paths that other users can write to, with their modes. It returns an error if changing
// a mode would not keep them out, or is not the provider's business.
func findWritable(dir string) (map[string]fs.FileMode, error) {
	writable := map[string]fs.FileMode{}
	for _, name := range []string{".", storeFile, keyFile} {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil {
			continue // Open creates the file, or reports the error
		}
		owner, me := int(info.Sys().(*syscall.Stat_t).Uid), os.Geteuid()
		switch {
		case owner != me && owner != 0:
			return nil, fmt.Errorf("%s belongs to user %d, who could log in as anybody; run the provider as that user, or change the owner to %d",
				path, owner, me)
		case info.Mode()&0o022 == 0:
			continue
		case owner != me || info.Mode()&fs.ModeSticky != 0:
			return nil, fmt.Errorf("other users can write to %s, and could log in as anybody; use a subdirectory such as %s, "+
				"and move %s and %s there to keep the sessions", path, filepath.Join(dir, "state"), storeFile, keyFile)
		}
		writable[path] = info.Mode()
	}
	return writable, nil
}
