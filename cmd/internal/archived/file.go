package archived

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// open opens the archive that a command's argument names: a file, a pipe, or stdin for "-". Every
// command gets its archives from here. isFile reports whether the archive can be opened again.
func open(e *cli.Env, name string) (r io.ReadCloser, isFile bool, err error) {
	if name == "-" {
		return io.NopCloser(e.In), false, nil
	}

	st, err := os.Stat(name)
	switch {
	case err != nil:
		return nil, false, cli.Usagef("%s", cli.FileReason(name, err))
	case st.IsDir():
		return nil, false, cli.Usagef("%s is a directory, not an archive", name)
	}
	f, err := os.Open(name)
	return f, st.Mode().IsRegular(), err
}

// Read reads and verifies an archive. It needs no temporary file.
func Read(e *cli.Env, name string) (*snapshot.Contents, error) {
	r, _, err := open(e, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()

	c, err := snapshot.Read(r, snapshot.Limits{})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}

// WithFile calls work with the path of a file that contains an archive, for commands that read it
// more than once. An archive from a pipe is first written to a temporary file.
func WithFile(e *cli.Env, name string, work func(path string) error) error {
	r, isFile, err := open(e, name)
	if err != nil {
		return err
	}
	defer r.Close()
	if isFile {
		return work(name)
	}

	f, err := os.CreateTemp("", "cpctl-*.tgz") // mode 0600
	if err != nil {
		return cli.Usagef("cannot create a temporary file for the archive from %s: %v", cli.InputName(name), err).
			WithHint("set TMPDIR to a writable directory, or pass the archive as a file")
	}
	defer os.Remove(f.Name())
	if err := errors.Join(copyArchive(f, r), f.Close()); err != nil {
		return fmt.Errorf("read the archive from %s: %w", cli.InputName(name), err)
	}
	return work(f.Name())
}

// copyArchive copies an archive. Of other input, which may be endless, it copies only enough for the
// reader of the copy to reject it.
func copyArchive(w io.Writer, r io.Reader) error {
	buffered := bufio.NewReader(r)
	r = buffered
	if magic, _ := buffered.Peek(2); string(magic) != "\x1f\x8b" { // gzip
		r = io.LimitReader(r, 64<<10)
	}
	_, err := io.Copy(w, r)
	return err
}
