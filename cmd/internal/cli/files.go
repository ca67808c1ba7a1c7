package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/text"
)

// ReadText reads a text file, or stdin for "-", and returns UTF-8 without a byte order mark. most
// is the size limit in bytes. Use it for every text file that a flag names.
func (e *Env) ReadText(path string, most int64) ([]byte, error) {
	b, err := e.readFile(path, most)
	if err != nil {
		return nil, err
	}

	decoded, err := text.Decode(b)
	if err != nil {
		return nil, Usagef("%s %v", InputName(path), err).WithHint("save it as UTF-8")
	}

	return decoded, nil
}

// InputName returns the display name of a path passed to [Env.ReadText].
func InputName(path string) string {
	if path == "-" {
		return "stdin"
	}
	return path
}

// readFile reads a file, or stdin for "-".
func (e *Env) readFile(path string, most int64) ([]byte, error) {
	r := e.In
	size := int64(bytes.MinRead)
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, Usagef("%s", FileReason(path, err))
		}
		defer f.Close()
		r = f
		if st, err := f.Stat(); err == nil {
			size += min(st.Size(), most)
		}
	}

	b := bytes.NewBuffer(make([]byte, 0, size))
	if _, err := b.ReadFrom(io.LimitReader(r, most+1)); err != nil {
		return nil, Usagef("%s", FileReason(path, err))
	}
	if int64(b.Len()) > most {
		return nil, Usagef("%s is larger than %s", path, output.Size(most))
	}
	return b.Bytes(), nil
}

// ErrTooLarge is the error of [ReadExisting] for a file that exceeds its limit.
var ErrTooLarge = errors.New("the file is too large")

// ReadExisting is [os.ReadFile] with a size limit in bytes. Use it for a file that a command may have
// written earlier, because a wrong path can name a file of any size.
func ReadExisting(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	tooLarge := &os.PathError{Op: "read", Path: path, Err: ErrTooLarge}
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if st.Mode().IsRegular() && st.Size() > most {
		return nil, tooLarge
	}
	b := bytes.NewBuffer(make([]byte, 0, min(st.Size(), most)+bytes.MinRead))
	if _, err := b.ReadFrom(io.LimitReader(f, most+1)); err != nil {
		return nil, err
	}
	if int64(b.Len()) > most { // a device or a pipe has no size
		return nil, tooLarge
	}
	return b.Bytes(), nil
}

// FileReason returns the path and the reason of an error, without the name of the
// system call.
func FileReason(path string, err error) string {
	var at *os.PathError
	if errors.As(err, &at) {
		return fmt.Sprintf("%s: %v", path, at.Err)
	}
	return fmt.Sprintf("%s: %v", path, err)
}

// ManifestEndings lists the file extensions that are read from a manifest directory.
var ManifestEndings = []string{".yaml", ".yml", ".json", ".jsonl"}

// IsManifestName reports whether path has one of the [ManifestEndings].
func IsManifestName(path string) bool {
	return slices.Contains(ManifestEndings, strings.ToLower(filepath.Ext(path)))
}
