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
	Group    int // ID of a group that may also read the file; 0 for none

	File *PendingFile
}

// BeginFile opens the destination and checks that it does not expose the key to other users.
func (o *PrivateOut) BeginFile(e *Env, recognize Recognizer) (err error) {
	switch {
	case o.Path == "" && o.FD == "":
		return Usagef("no destination specified for the private key").WithHint("pass --out FILE, or --fd N for an open file descriptor")
	case o.FD != "":
		o.File, err = useDescriptor(o.FD)
	default:
		if o.File, err = beginPrivateFile(e, o.Path, recognize); err != nil {
			return err
		}
		if o.Group != 0 {
			err = ShareFile(o.File.Name(), o.Group)
		}
		if err != nil {
			o.Discard()
		}
	}

	return err
}

// CheckPrivateStdout returns an error if a private key on stdout would be lost, displayed, or stored
// in a file that other users can access.
func CheckPrivateStdout(e *Env) error {
	const hint = "redirect stdout to a pipe, or pass --out FILE; with ssh or kubectl exec, omit -t"
	if e.OutTerminal {
		return store.Errorf(store.CodeRefused, "stdout is a terminal; refusing to display a private key").WithHint(hint)
	}
	if f, ok := e.PlainStdout().(*os.File); ok {
		if st, err := f.Stat(); err == nil && st.Mode().IsRegular() && st.Mode().Perm()&0o077 != 0 {
			return store.Errorf(store.CodeRefused, "stdout is a file with mode %04o, which other users can access", st.Mode().Perm()).WithHint(hint)
		}
	}
	return e.CheckStdout()
}

// sharedMode is the mode of a private file that a group may read.
const sharedMode = 0o640

// ShareFile makes a file readable only by its owner and the given group. Group 0 means owner only.
func ShareFile(path string, group int) error {
	if group == 0 {
		return os.Chmod(path, 0o600)
	}
	if err := os.Chown(path, -1, group); err != nil {
		return Usagef("--group %d: %s", group, FileReason(path, err)).WithHint("you must be root or a member of the group")
	}
	return os.Chmod(path, sharedMode)
}

// GroupID resolves a group name or number to a group ID. flag is used in error messages.
func GroupID(flag, group string) (int, error) {
	number := group // numbers also work without /etc/group, as in the container image
	if g, err := user.LookupGroup(group); err == nil {
		number = g.Gid
	}
	id, err := strconv.ParseUint(number, 10, 31)
	if err != nil {
		return 0, Usagef("%s: group %q not found on this machine", flag, group).WithHint("use a numeric group ID, or list the groups with: getent group")
	}
	return int(id), nil
}

// beginPrivateFile is like [BeginFile], but for a file that only its owner may read. If path already
// exists, it must be a regular file, even with --force.
func beginPrivateFile(e *Env, path string, recognize Recognizer) (*PendingFile, error) {
	if path == "-" {
		return nil, store.Errorf(store.CodeRefused, "refusing to write a private key to stdout").
			WithHint("pass --out FILE, or --fd N with a descriptor of 3 or higher")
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
		hint := "remove the link, or pass the path of its target"
		if IsStream(path) {
			hint = "pass the path of a regular file"
		}
		return nil, store.Errorf(store.CodeRefused, "%s is a symbolic link; refusing to write a private key through it", path).WithHint("%s", hint)
	case st.IsDir():
		return nil, Usagef("%s is a directory; specify a file", path)
	case !st.Mode().IsRegular():
		return nil, store.Errorf(store.CodeRefused, "%s is not a regular file", path).WithHint("for a pipe, open it and pass --fd N")
	}

	return beginReplacement(e, path, recognize)
}

// Write writes the key and commits the file.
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
