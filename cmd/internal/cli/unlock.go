package cli

import (
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/internal/files/unlock"
)

// UnlockKeys reads the files of --unlock-file, and returns nil if there are none. It reads them only
// once, because a file may be a pipe.
//
// It does not check the files' modes. systemd and Kubernetes choose those, and protect the files
// with the directory or the mount that they are in.
func (e *Env) UnlockKeys() (*unlock.Keys, error) {
	if e.unlockKeys != nil {
		return e.unlockKeys, nil
	}

	var all *unlock.Keys
	for _, path := range e.Flags.UnlockFiles {
		if path == "" { // probably an unset shell variable, which must not disable encryption
			return nil, Usagef("--unlock-file requires a file name")
		}
		content, err := e.readFile(path, unlock.MaxFile)
		if err != nil {
			return nil, Usagef("--unlock-file %v", err)
		}
		keys, err := unlock.Parse(InputName(path), content)
		clear(content)
		if err != nil {
			return nil, err
		}
		all = all.Append(keys)
	}

	e.unlockKeys = all
	return all, nil
}

// UnlockKeysOutside is like [Env.UnlockKeys], but rejects an unlock file in any of dirs, which will
// contain the keys that it encrypts. Empty names in dirs are ignored.
func (e *Env) UnlockKeysOutside(dirs ...string) (*unlock.Keys, error) {
	for _, path := range e.Flags.UnlockFiles {
		for _, dir := range dirs {
			if path != "" && isBelow(path, dir) {
				return nil, Usagef("the unlock file %s is in %s, so a copy of that directory would include it", path, dir).
					WithHint("keep the unlock file off this disk, for example in a systemd credential or a Kubernetes secret")
			}
		}
	}
	return e.UnlockKeys()
}

// isBelow reports whether the file at path exists and is stored in dir or one of its subdirectories.
func isBelow(path, dir string) bool {
	dirInfo, err := os.Stat(dir)
	if err != nil {
		return false
	}
	path, err = filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return false
	}

	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if info, err := os.Stat(path); err == nil && os.SameFile(info, dirInfo) {
			return true
		}
	}
	return false
}
