package cli

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/pkg/store"
)

// An output replaces only a missing or empty file, or its own earlier version. Any other file may be somebody's
// only copy of a secret or a backup, so replacing it takes --force.

// forceFlag is the name of the flag that lets an output replace any file.
const forceFlag = "force"

// AddForce adds --force to a command that writes a file. outFlag names the flag that has the file's path, and
// is empty if the path is an argument.
func AddForce(cmd *cobra.Command, outFlag string) {
	usage := "replace the file even if it is not an earlier version of this output"
	if outFlag != "" {
		usage = "with --" + outFlag + ": " + usage
		cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
			if console.IsSet(cmd, forceFlag) && !cmd.Flags().Changed(outFlag) {
				return Usagef("--force requires --%s", outFlag)
			}
			return nil
		}
	}
	cmd.Flags().Bool(forceFlag, false, usage)
}

// A Recognizer examines the file that an output would replace. start has up to [recognizedSize] bytes of that file,
// and is never empty. The result is "" for an earlier version of the same output. Otherwise, it is a phrase that
// follows the file's name in the refusal, such as "is not an archive".
type Recognizer func(start []byte) (mismatch string, err error)

// recognizedSize is the number of bytes that a [Recognizer] gets.
const recognizedSize = 64 << 10

// CheckReplace returns an error unless an output may replace the file at path. [BeginFile] calls it.
func CheckReplace(e *Env, path string, recognize Recognizer) error {
	if console.IsSet(e.Command, forceFlag) || IsStream(path) {
		return nil
	}
	// Commands do not write through links, because latest.tgz may point to an archive that must stay.
	if target, err := os.Readlink(path); err == nil {
		return store.Errorf(store.CodeRefused, "%s is a symbolic link to %s, which would keep its old content; nothing was changed", path, target).
			WithHint("pass the path of the target, or pass --force to replace the link with a file")
	}

	start, err := readStart(path)
	defer clear(start) // it may be a key
	var mismatch string
	switch {
	case err != nil:
		mismatch = "cannot be checked (" + errors.Unwrap(err).Error() + ")"
	case len(start) > 0:
		if mismatch, err = recognize(start); err != nil {
			return err
		}
	}
	if mismatch == "" {
		return nil
	}
	return store.Errorf(store.CodeRefused, "%s %s; nothing was changed", path, mismatch).
		WithHint("choose another path, or pass --force to replace the file")
}

// readStart returns the input of a [Recognizer], which is empty unless path is a regular file. An error is an
// [*fs.PathError].
func readStart(path string) ([]byte, error) {
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() || st.Size() == 0 {
		return nil, nil // if the path is unusable, creating the new file reports why
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	start := make([]byte, recognizedSize)
	n, err := io.ReadFull(f, start)
	if _, failed := errors.AsType[*fs.PathError](err); failed {
		return nil, err
	}
	return start[:n], nil
}
