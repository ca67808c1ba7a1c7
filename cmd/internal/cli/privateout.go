package cli

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"strconv"

	"github.com/cpctl/cpctl/pkg/store"
)

// PrivateOut is the destination of a private key: a file, or an open descriptor.
type PrivateOut struct {
	Path, FD string
	Group    int // that may read the file, too; 0 for none

	File *PendingFile
}

// BeginFile checks that the key can be written, and that no other user can read it
// there.
func (o *PrivateOut) BeginFile() (err error) {
	switch {
	case o.Path == "" && o.FD == "":
		return Usagef("where to?").WithHint("pass --out FILE, or --fd N for a descriptor that is open")
	case o.FD != "":
		o.File, err = useDescriptor(o.FD)
	default:
		o.File, err = beginPrivateFile(o.Path)
		if err == nil && o.Group != 0 {
			err = ShareFile(o.File.Name(), o.Group)
		}
		if err != nil {
			o.Discard()
		}
	}

	return err
}

// ShareFile lets only the owner and the members of a group read a file; 0 is no group.
func ShareFile(path string, group int) error {
	if group == 0 {
		return os.Chmod(path, 0o600)
	}
	if err := os.Chown(path, -1, group); err != nil {
		return Usagef("--group %d: %s", group, FileReason(path, err)).WithHint("only root can give a file to a group of which it is no member")
	}
	return os.Chmod(path, 0o640)
}

// GroupID returns the number of a group, which has a name or a number. flag names it for messages.
func GroupID(flag, group string) (int, error) {
	number := group // as groups are named where there is no /etc/group, such as in the image
	if g, err := user.LookupGroup(group); err == nil {
		number = g.Gid
	}
	id, err := strconv.ParseUint(number, 10, 31)
	if err != nil {
		return 0, Usagef("%s: this machine has no group %q", flag, group).WithHint("a number works on each: getent group")
	}
	return int(id), nil
}

// beginPrivateFile is BeginFile for a file that only its owner may read. It replaces an
// existing regular file and refuses everything else.
func beginPrivateFile(path string) (*PendingFile, error) {
	if path == "-" {
		return nil, store.Errorf(store.CodeRefused, "a private key is not written to stdout").
			WithHint("pass --out FILE, or --fd N with N of 3 or more")
	}
	if err := CheckOutput(path); err != nil {
		return nil, err
	}

	st, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, Usagef("%s", FileReason(path, err))
	case st.Mode()&fs.ModeSymlink != 0:
		return nil, store.Errorf(store.CodeRefused, "%s is a link, and a private key does not follow one", path).
			WithHint("remove it, or name the file that it leads to")
	case st.IsDir():
		return nil, Usagef("%s is a directory", path)
	case !st.Mode().IsRegular():
		return nil, store.Errorf(store.CodeRefused, "%s is no regular file", path).WithHint("for a pipe, open it and pass --fd N")
	}

	return beginReplacement(path)
}

// Write writes the key and completes the file.
func (o *PrivateOut) Write(key []byte) error {
	if _, err := o.File.Write(key); err != nil {
		return err
	}
	return o.File.Commit()
}

// Discard removes an incomplete file.
func (o *PrivateOut) Discard() { o.File.Discard() }

// Name returns the destination for messages.
func (o *PrivateOut) Name() string {
	if o.FD != "" {
		return "fd:" + o.FD
	}
	return o.Path
}
