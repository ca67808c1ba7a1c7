package apply

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/files/savefile"
)

// ignoreFile is the file that keeps a directory's secrets out of Git.
const ignoreFile = ".gitignore"

// MakeSecretDir creates the directories of the secret file at path, which has the form ROOT/TENANT/NAME.secret.
// The outermost new one of ROOT and TENANT gets a .gitignore. A team that commits encrypted secrets deletes that
// file once, and it does not come back.
func MakeSecretDir(path string) error {
	if err := cli.CheckOutput(path); err != nil { // check this before creating any directories
		return err
	}
	dir := filepath.Dir(path)
	root := filepath.Dir(dir)

	var ignoreIn string
	switch {
	case pathExists(dir):
		return nil
	case !pathExists(root):
		ignoreIn = root
	case !hasTenantWithoutIgnoreFile(root):
		ignoreIn = dir
	}

	err := makeDir(dir)
	if err == nil && ignoreIn != "" {
		err = cli.SaveFile(filepath.Join(ignoreIn, ignoreFile), []byte("*.secret\n"))
	}
	if err != nil {
		return cli.Usagef("%s", cli.FileReason(dir, err))
	}
	return nil
}

// hasTenantWithoutIgnoreFile reports whether a directory in root has secrets, but no .gitignore of its own. Then
// either a file further up covers all tenants, or the team commits its secrets.
func hasTenantWithoutIgnoreFile(root string) bool {
	tenants, _ := os.ReadDir(root) // after an error, the new directory gets the file, which is the safe choice
	for _, tenant := range tenants {
		dir := os.DirFS(filepath.Join(root, tenant.Name()))
		if secrets, _ := fs.Glob(dir, "*.secret"); len(secrets) > 0 {
			return !pathExists(filepath.Join(root, tenant.Name(), ignoreFile))
		}
	}
	return false
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// makeDir creates a directory and any missing parents. It syncs each of them, so that a power
// failure cannot lose the secrets stored there.
func makeDir(path string) error {
	err := os.Mkdir(path, 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeDir(filepath.Dir(path)); err != nil {
			return err
		}
		err = os.Mkdir(path, 0o700)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return savefile.SyncDir(filepath.Dir(path))
}
