package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/files/savefile"
)

// An output that replaces a file of another kind, as in "snapshot save prod.key", is usually a slip. The old file is
// kept instead of refused, because a job may use one temporary file for all of its outputs.

// These patterns match the start of a file. They are lenient, because a wrong match costs only a copy.
var (
	clusterKeyFile = lazy.Regexp(`(?m)^\s*cpctl-(?:cluster-key|encrypted)-\d+:`)
	tokenFile      = lazy.Regexp(`^\s*cpctl-token-\d+:`)
	registrarFile  = lazy.Regexp(`^\s*[0-9a-f]{16}\.[\w-]{43}\s*$`)
	secretFile     = lazy.Regexp(`^\s*cps_`)
	loginFile      = lazy.Regexp(`(?m)^contexts:`)
	planFile       = lazy.Regexp(`^\s*\{\s*(?:"format_version":\s*"[^"]*",\s*)?"kind":\s*"plan"`)
	manifestFile   = lazy.Regexp(`(?m)(?:^|[{,])[\s-]*["']?kind["']?\s*:\s*["']?(?:tenant|client|scope)["']?\s*(?:[,}#]|$)`)
	privateKeyFile = lazy.Regexp(`(?s)PRIVATE KEY-----|"kty"\s*:.*"d"\s*:|"d"\s*:.*"kty"\s*:`)
)

// kindOfFile describes what the regular file at path holds. It returns "" if that is unknown, or not worth keeping.
func kindOfFile(path string) string {
	if st, err := os.Lstat(path); err != nil || !st.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	start := make([]byte, 64<<10)
	defer clear(start) // it may be a key
	n, _ := io.ReadFull(f, start)
	if mayBeArchive(start[:n]) {
		return "an archive"
	}

	// Without its zeros and its byte order mark, ASCII text in UTF-16 matches too.
	text := bytes.ReplaceAll(start[:n], []byte{0}, nil)
	defer clear(text)
	for _, mark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
		text = bytes.TrimPrefix(text, []byte(mark))
	}

	// The order matters: a plan contains manifests, and a manifest or a login may contain a private key.
	switch {
	case clusterKeyFile().Match(text):
		return "a cluster key"
	case tokenFile().Match(text), registrarFile().Match(text):
		return "a token"
	case secretFile().Match(text):
		return "a client secret"
	case loginFile().Match(text):
		return "saved logins"
	case planFile().Match(text):
		return ""
	case manifestFile().Match(text):
		return "a manifest"
	case privateKeyFile().Match(text):
		return "a private key"
	}
	return ""
}

// A keptFile is a file that an output replaces, and that stays under another name.
type keptFile struct {
	kind       string
	path, name string // before and afterward
	moved      bool   // there are no hard links, so the file was renamed
}

// maxKeptStem leaves room for the suffix of a kept file, because most file systems limit a name to 255 bytes.
const maxKeptStem = 240

// keepOtherKind keeps the file at path as path.old, or path.old.2 and so on, if it is recognizably of another kind
// than the file replacement. Otherwise, it returns nil.
func keepOtherKind(path, replacement string) (*keptFile, error) {
	kind := kindOfFile(path)
	if kind == "" || kind == kindOfFile(replacement) {
		return nil, nil
	}

	stem := path
	if excess := len(filepath.Base(path)) - maxKeptStem; excess > 0 {
		stem = strings.ToValidUTF8(path[:len(path)-excess], "")
	}
	k := &keptFile{kind: kind, path: path, name: stem + ".old"}
	for n := 2; ; n++ {
		if os.Link(path, k.name) == nil { // unlike after a rename, readers still find a file at path
			return k, nil
		}
		if _, err := os.Lstat(k.name); err != nil {
			break
		}
		k.name = fmt.Sprintf("%s.old.%d", stem, n)
	}
	if err := savefile.Rename(path, k.name); err != nil {
		reason := fmt.Errorf("it has %s, and cannot be kept as %s: %w", kind, k.name, errors.Unwrap(err))
		return nil, &fs.PathError{Op: "save", Path: path, Err: reason}
	}
	k.moved = true
	return k, nil
}

// undo reverts [keepOtherKind] if the replacement has failed.
func (k *keptFile) undo() {
	if k.moved {
		savefile.Rename(k.name, k.path)
	} else {
		os.Remove(k.name)
	}
}
