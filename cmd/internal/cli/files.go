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
	"github.com/cpctl/cpctl/internal/base/pemfile"
	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadText reads a text file, or stdin for "-", and returns UTF-8 without a byte order mark. most
// is the size limit in bytes. Use it for every text file that a flag names.
func (e *Env) ReadText(path string, most int64) ([]byte, error) {
	b, err := e.readFile(path, most)
	if err != nil {
		return nil, err
	}
	defer clear(b) // it may be a key, and the caller can clear only the decoded copy

	if mayBeArchive(b) {
		return nil, Usagef("%s is an archive or a compressed file, not text", InputName(path)).
			WithHint("to restore a cpctl archive, use: cpctl restore %s\nextract any other file first", store.ShellWord(path))
	}
	decoded, err := text.Decode(b)
	if errors.Is(err, text.ErrDER) {
		return nil, Usagef("%s %v", InputName(path), err).WithHint(
			"to convert a certificate: openssl x509 -inform DER -in FILE -out NEW_FILE\n" +
				"to convert a private key: openssl pkey -inform DER -in FILE -out NEW_FILE\n" +
				"to convert a .p12 or .pfx file: openssl pkcs12 -nodes -in FILE -out NEW_FILE")
	}
	if err != nil {
		return nil, Usagef("%s %v", InputName(path), err).WithHint("save it as UTF-8")
	}

	return decoded, nil
}

// ReadPEM is like [Env.ReadText] for a file that may have PEM blocks; see [pemfile.Normalize].
func ReadPEM(e *Env, path string, most int64) ([]byte, error) {
	b, err := e.ReadText(path, most)
	if err != nil {
		return nil, err
	}
	defer clear(b)

	normalized, err := pemfile.Normalize(b)
	if err != nil {
		return nil, Usagef("%s %v", InputName(path), err).
			WithHint("export or copy each block again, with its complete BEGIN and END lines and without indentation")
	}
	return normalized, nil
}

// mayBeArchive reports whether b starts like an archive, which is a tar that may be compressed with gzip.
func mayBeArchive(b []byte) bool {
	return bytes.HasPrefix(b, []byte("\x1f\x8b")) || bytes.HasPrefix(b, []byte("manifest.json\x00"))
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
	r, size, err := OpenInput(e, path)
	if err != nil {
		return nil, Usagef("%s", FileReason(path, err))
	}
	defer r.Close()

	b, err := readLimited(r, size, most)
	if errors.Is(err, ErrTooLarge) {
		return nil, Usagef("%s is larger than %s", path, output.Size(most))
	}
	if err != nil {
		return nil, Usagef("%s", FileReason(path, err))
	}
	return b, nil
}

// readLimited reads all of r, or returns [ErrTooLarge]. If the expected size already exceeds the limit, it
// reads nothing.
func readLimited(r io.Reader, size, most int64) ([]byte, error) {
	if size > most {
		return nil, ErrTooLarge
	}
	b := bytes.NewBuffer(make([]byte, 0, max(size, 0)+bytes.MinRead))
	if _, err := b.ReadFrom(io.LimitReader(r, most+1)); err != nil {
		return nil, err
	}
	if int64(b.Len()) > most { // a device or a pipe has no size
		return nil, ErrTooLarge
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

	var size int64
	if st, err := f.Stat(); err == nil && st.Mode().IsRegular() {
		size = st.Size()
	}
	b, err := readLimited(f, size, most)
	if errors.Is(err, ErrTooLarge) {
		return nil, &os.PathError{Op: "read", Path: path, Err: err}
	}
	return b, err
}

// FileReason returns the path and the reason of an error, without the name of the
// system call.
func FileReason(path string, err error) string {
	if at, ok := errors.AsType[*os.PathError](err); ok {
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
