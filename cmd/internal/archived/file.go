package archived

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// Read reads and verifies an archive.
func Read(path string) (_ *snapshot.Contents, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return snapshot.Read(f, snapshot.Limits{})
}

// WithFile calls work with the path of an archive. An archive on stdin is first
// written to a temporary file.
func WithFile(e *cli.Env, path string, work func(path string) error) error {
	if path != "-" {
		st, err := os.Stat(path)
		switch {
		case err != nil:
			return cli.Usagef("%s", cli.FileReason(path, err))
		case st.IsDir():
			return cli.Usagef("%s is a directory, not an archive", path)
		}
		return work(path)
	}

	f, err := os.CreateTemp("", "cpctl-*.tgz") // mode 0600
	if err != nil {
		return cli.Usagef("cannot create a temporary file for the archive from stdin: %v", err).WithHint("set TMPDIR to a writable directory, or pass the archive as a file")
	}
	defer os.Remove(f.Name())
	_, err = io.Copy(f, e.In)
	err = errors.Join(err, f.Close())
	if err != nil {
		return fmt.Errorf("read the archive from stdin: %w", err)
	}

	return work(f.Name())
}
