package config

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cpctl/cpctl/internal/files/savefile"
)

// maxPendingAge is how long an unfinished login is kept. It exceeds the maximum token lifetime.
const maxPendingAge = 30 * 24 * time.Hour

// Pending returns the saved data of the unfinished login with the given ID. If there is no such
// login, it calls the function begin and saves the result next to the config file at path. Saving
// also confirms that the directory is writable.
func Pending(ctx context.Context, path, id string, begin func() ([]byte, error)) (kept []byte, err error) {
	err = withLock(ctx, path, func(path string) error {
		removeOldPending(path)
		name := PendingFile(path, id)
		kept, err = readPrivate(name)
		if err == nil || !errors.Is(err, fs.ErrNotExist) {
			return err
		}

		kept, err = begin()
		if err != nil {
			return err
		}
		if err := savefile.Save(name, kept); err != nil {
			return accessError("write to", filepath.Dir(path), err)
		}
		return nil
	})
	return kept, err
}

// Done deletes the data that [Pending] saved, once the login has finished.
func Done(path, id string) error {
	path, err := resolveLink(path)
	if err != nil {
		return err
	}
	return removeIfExists(PendingFile(path, id))
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// loginInfix separates the config file's name from the login ID in the name of a pending file.
const loginInfix = ".login-"

// PendingFile returns the path of the file that stores an unfinished login.
func PendingFile(path, id string) string { return path + loginInfix + id }

// removeOldPending deletes unfinished logins that are older than maxPendingAge.
func removeOldPending(path string) {
	dir, name := filepath.Split(path)
	for _, name := range listPrefix(dir, name+loginInfix) {
		if st, err := os.Lstat(name); err == nil && time.Since(st.ModTime()) > maxPendingAge {
			os.Remove(name)
		}
	}
}
