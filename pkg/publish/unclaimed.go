package publish

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkUnclaimed returns an error if publishing in dir would delete another program's files. The marker
// proves that data/ is a publisher's. It is not synced, though, so a crash can leave other files without it.
func checkUnclaimed(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, dataName, appliedName)); err == nil {
		return nil
	}
	data := filepath.Join(dir, dataName)
	if info, err := os.Lstat(data); err != nil || info.IsDir() { // openData rejects a file or a link
		if err := checkFiles(data, mayBePublished); err != nil {
			return err
		}
	}
	return checkFiles(filepath.Join(dir, workDirName), mayBeTemporary)
}

// checkFiles returns an error unless everything below root is a directory, or a regular file that ours
// accepts. name is relative to root.
func checkFiles(root string, ours func(root, name string) bool) error {
	return filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("look for files of another program: %w", err)
		}
		if entry.IsDir() {
			return nil
		}
		if name, below := strings.CutPrefix(file, root+"/"); below && entry.Type().IsRegular() && ours(root, name) {
			return nil
		}
		return store.Errorf(store.CodeRefused, "%s was not written by cpctl, and publishing in %s would delete it", file, filepath.Dir(root)).
			WithHint("give the publisher a directory of its own; nothing was changed")
	})
}

// mayBePublished reports whether a file in data/ has the name and the content of a document.
func mayBePublished(root, name string) bool {
	ref, err := store.ParsePath(name)
	if err != nil {
		return false
	}
	content, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return false
	}
	if !json.Valid(content) { // a power failure can leave a document empty or incomplete
		return true
	}

	var fields map[string]json.RawMessage
	if json.Unmarshal(content, &fields) != nil {
		return false
	}
	isKeySet := ref.Kind == kinds.JWKS && fields["keys"] != nil
	return isKeySet || fields["create_revision"] != nil
}

// mayBeTemporary reports whether a file in restore.tmp/ is one that a publisher creates there: a
// numbered file, or a document or marker below a numbered directory.
func mayBeTemporary(_, name string) bool {
	first, rest, nested := strings.Cut(name, "/")
	if _, err := strconv.ParseUint(first, 10, 64); err != nil {
		return false
	}
	return !nested || rest == appliedName || path.Ext(rest) == ".json"
}
