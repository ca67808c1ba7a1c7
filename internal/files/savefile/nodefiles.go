package savefile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// nodeEntries are the files and directories that a node creates in its data directory. Other names
// are allowed there, because in a container it may be the only writable volume.
var nodeEntries = []string{
	"node.json", "cluster.key", "lock", "node.running", "cpctl.sock", "files-dir", "tenant-uids.json", "usage.jsonl", "mirrors.json",
	"founding.json", "joining.json", "offline.json", "recovering.json", "drift.json", "ahead.json", "copy.json",
	"tls", "tls.new", "tls.next", "raft", "raft.new", "audit", "history", "before", "deleted",
}

// publishedEntries are the published files and directories. A node creates them in its data
// directory, or in --files-dir if that flag is set.
var publishedEntries = []string{"data", "data.changes", "data.fresh", "data.usage", "restore.tmp"}

// mirrorEntries are the files that a mirror creates in its data directory, besides the published
// files. A directory that contains mirror.json is recognized as a mirror's.
var mirrorEntries = []string{"mirror.json", "mirror.state", "lock"}

// nodePrefixes are the prefixes of other reserved names, such as raft.before-2.
var nodePrefixes = []string{"raft.before-", Unsaved}

// IsReserved reports whether a node uses a name in its data directory for itself.
func IsReserved(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return slices.Contains(nodeEntries, name) || slices.Contains(publishedEntries, name) || slices.ContainsFunc(nodePrefixes, hasPrefix)
}

// CheckPrunable returns an error if this user may not read an archive, for example because root has saved it.
// Retention must keep such a file, which may be someone's only copy, and must not count it as a usable archive.
func CheckPrunable(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("%s is kept and not counted, because user %d may not read it: change its owner, or move it", path, os.Geteuid())
	}
	if err == nil {
		f.Close()
	}
	return nil
}

// maxLinks limits how many symbolic links are followed, which breaks loops.
const maxLinks = 255

// CheckOutput returns an *os.PathError if path is one of a node's own files or directories, or
// is below one. It follows symbolic links, and the path need not exist. Every command calls it
// before it writes to a path that the user chose; [Save] does so itself.
//
// A node is recognized by its files, so the rule also covers stopped nodes, and nodes other than
// the one that the command talks to.
func CheckOutput(path string) error {
	if runtime.GOOS == "windows" { // nodes do not run on Windows, and its paths differ
		return nil
	}

	full := path
	if !filepath.IsAbs(path) {
		cwd, err := os.Getwd()
		if err != nil {
			return err
		}
		full = cwd + "/" + path // not Join, which would remove ".." after a link
	}

	links := maxLinks
	if _, node := resolve(full, &links); node != "" {
		return &os.PathError{Op: "write", Path: path, Err: fmt.Errorf("the path is reserved for the node in %s; choose another path", node)}
	}
	return nil
}

// resolve follows an absolute path as the kernel would and returns the real path. If the path passes
// through an entry reserved by a node, it also returns that node's directory. Checking only the real
// path would miss entries that are themselves links, such as a raft directory on another disk.
func resolve(path string, links *int) (real, node string) {
	real = "/"
	for name := range strings.SplitSeq(path, "/") {
		if name == ".." {
			real, node = resolve(filepath.Dir(real), links)
			continue
		}
		if isNodeEntry(real, name) {
			node = cmp.Or(node, real)
		}

		dir := real
		real = filepath.Join(dir, name)
		target, err := os.Readlink(real)
		if err != nil || *links == 0 {
			continue
		}
		*links--
		if !filepath.IsAbs(target) {
			target = dir + "/" + target
		}
		var targetNode string
		real, targetNode = resolve(target, links)
		node = cmp.Or(node, targetNode)
	}
	return real, node
}

// isNodeEntry reports whether dir is the data directory or the --files-dir of a node, and name
// is reserved in it.
func isNodeEntry(dir, name string) bool {
	published := slices.Contains(publishedEntries, name)
	if published || slices.Contains(mirrorEntries, name) {
		if _, err := os.Lstat(filepath.Join(dir, mirrorEntries[0])); err == nil {
			return true
		}
	}
	if !IsReserved(name) {
		return false
	}

	exists := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
	if published && exists("data/.applied") {
		return true
	}

	// Otherwise, treat dir as a node's directory only if it has two of a node's typical files. A single
	// one may be an unrelated file or a backup, and no particular one is always present.
	markers := 0
	for _, marker := range []string{"node.json", "cluster.key", "raft"} {
		if exists(marker) {
			markers++
		}
	}
	return markers >= 2
}
