package nodedir

import (
	"errors"
	"io/fs"
	"os"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/pkg/store"
)

// privateFiles lists the most permissive mode allowed for each sensitive file. With a wider mode,
// other users who can enter the data directory could impersonate the node or decrypt secrets.
var privateFiles = []struct {
	name string
	most fs.FileMode
}{
	{"cluster.key", 0o600},
	{"tls", 0o755},
	{"tls/node.key", 0o600},
	{"tls/node.crt", 0o644},
	{"tls/ca.crt", 0o644},
}

// TooOpen calls the function each for every private file that other users can read or change. It
// passes the file's name, its actual mode and the recommended mode.
func (d *Dir) TooOpen(each func(name string, is, want fs.FileMode) error) error {
	for _, p := range privateFiles {
		info, err := os.Stat(d.File(p.name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // reported when the file is loaded
		}
		if err != nil {
			return err
		}

		if is := info.Mode().Perm(); is&^p.most&0o077 != 0 {
			want := fs.FileMode(0o600)
			if info.IsDir() {
				want = 0o700
			}
			if err := each(p.name, is, want); err != nil {
				return err
			}
		}
	}

	return nil
}

// CheckModes returns an error if other users can read a private file.
func (d *Dir) CheckModes() error {
	return d.TooOpen(func(name string, is, want fs.FileMode) error {
		return store.Errorf(store.CodeRefused, "%s has mode %04o: other users could read or change it", d.File(name), is).
			WithHint("if nobody has accessed it, run: chmod %04o %s; otherwise see \"cpctl cluster rekey --help\" and \"cpctl cert revoke --help\"\n"+
				"if the mode does not change, "+datadir.Advice, want, store.ShellWord(d.File(name)))
	})
}
