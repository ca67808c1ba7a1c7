package manifest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/text"
)

func isDirectory(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir() // other errors are reported when the file is read
}

func isHidden(path string) bool { return strings.HasPrefix(filepath.Base(path), ".") }

// folder finds the manifests in a directory tree. It follows symbolic links, even out of the tree,
// because Kubernetes volumes consist of links and tenants may share a directory. Each file is
// listed once, however many links point to it. An unreadable directory is an error: if it were
// skipped, "apply --prune" would delete the objects defined in it.
type folder struct {
	files  []string        // sorted
	others []string        // files and hidden directories skipped because of their names, sorted
	empty  []string        // directories without entries, such as submodules that were not checked out
	seen   map[string]bool // visited directories and files, by resolved path

	isListed map[string]bool // the paths in files
}

func newFolder() *folder { return &folder{seen: map[string]bool{}, isListed: map[string]bool{}} }

// read adds the manifests in a directory.
func (f *folder) read(dir string) error {
	real, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return cli.Usagef("%s", cli.FileReason(dir, err))
	}
	if f.seen[real] {
		return nil
	}
	f.seen[real] = true

	entries, err := os.ReadDir(dir) // sorted
	if err != nil {
		return cli.Usagef("%s", cli.FileReason(dir, err))
	}

	if len(entries) == 0 {
		f.empty = append(f.empty, dir)
	}
	for _, entry := range entries {
		path, mode := filepath.Join(dir, entry.Name()), entry.Type()
		target := filepath.Join(real, entry.Name())
		if mode&os.ModeSymlink != 0 && !isHidden(path) {
			st, err := os.Stat(path)
			if err == nil {
				target, err = filepath.EvalSymlinks(path)
			}
			if err != nil {
				return cli.Usagef("%s", cli.FileReason(path, err)).WithHint("the symbolic link is broken; fix or remove it")
			}
			mode = st.Mode()
		}

		isManifest := cli.IsManifestName(path)
		switch {
		case isHidden(path):
			f.others = append(f.others, path)
		case mode.IsDir():
			if err := f.read(path); err != nil {
				return err
			}
		case !isManifest:
			if mode.IsRegular() {
				f.others = append(f.others, path)
			}
		case !mode.IsRegular():
			return cli.Usagef("%s is not a regular file", path)
		case !f.seen[target]:
			f.seen[target] = true
			f.files, f.isListed[path] = append(f.files, path), true
		}
	}

	return nil
}

// isCopy reports whether path is a backup of a manifest in f.files. For example, web.yaml.~1~,
// web.yaml.bak and .web.yaml.swp are backups of web.yaml.
func (f *folder) isCopy(path string) bool {
	path = filepath.Join(filepath.Dir(path), strings.TrimPrefix(filepath.Base(path), "."))
	for end := range len(path) {
		if !os.IsPathSeparator(path[end]) && f.isListed[path[:end]] {
			return true
		}
	}
	return false
}

// skipped returns the skipped files that look like manifests, and the hidden directories that
// contain such files. It omits backup copies.
func (f *folder) skipped() []string {
	return slices.DeleteFunc(slices.Clone(f.others), func(path string) bool {
		if f.isCopy(path) {
			return true
		}
		isManifest := false
		filesOf(path, func(file string, err error) bool {
			isManifest = err != nil || mayBeManifest(file)
			return !isManifest
		})
		return !isManifest
	})
}

// filesOf calls the function do for path, or for each file under path if it is a directory, and stops
// when do returns false. An unreadable directory is passed to do with an error. filesOf skips .git
// and the internal directories of Kubernetes volumes, such as ..data.
func filesOf(path string, do func(file string, err error) bool) {
	name := filepath.Base(path)
	if name == ".git" || strings.HasPrefix(name, "..") {
		return
	}

	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return // a dangling symbolic link, such as an editor's .#web.yaml
	}
	filepath.WalkDir(real, func(below string, entry fs.DirEntry, err error) error {
		if (err != nil || entry.Type().IsRegular()) && !do(below, err) {
			return filepath.SkipAll
		}
		return nil
	})
}

// manifestKind matches the kind field that every manifest has, in YAML or JSON.
var manifestKind = lazy.Regexp(`(?m)(?:^[ \t-]*|[{,][ \t]*)["']?kind["']?[ \t]*:[ \t]*["']?(?i:tenant|client|scope)\b`)

// mayBeManifest reports whether a skipped file looks like a manifest: its name contains a manifest
// extension, as in web.yaml.txt, and the file has a kind field or cannot be read.
func mayBeManifest(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	if !slices.ContainsFunc(cli.ManifestEndings, func(ending string) bool { return strings.Contains(name, ending) }) {
		return false
	}

	file, err := os.Open(path)
	if err != nil {
		return true
	}
	defer file.Close()
	start := make([]byte, 64<<10)
	n, _ := file.Read(start)
	decoded, err := text.Decode(start[:n])
	if errors.Is(err, text.ErrCut) {
		return true
	}
	if err != nil {
		decoded = start[:n] // the field is ASCII, so it also matches in a Windows code page
	}
	return manifestKind().Match(decoded)
}
