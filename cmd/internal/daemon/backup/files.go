package backup

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// The ends of names that do not count as backups.
const (
	unfinished = ".unfinished.tgz"
	notCopied  = ".not-copied.tgz"
)

// stamp is the end of a backup's name: its time, for people, and the revision of the state.
// Earlier versions put nothing but "cpctl" before it.
var stamp = lazy.Regexp(`^-\d{8}T\d{6}Z-r\d+\.tgz$`)

// file returns the path of a file of this node. Its name tells nodes and clusters apart that save
// into one folder.
func (k *Keeper) file(end string) string { return filepath.Join(k.Dir, k.prefix()+end) }

func (k *Keeper) prefix() string {
	cluster, _, _ := strings.Cut(k.Node.ClusterID(), "-") // 32 random bits
	return "cpctl-" + cluster + "-" + k.Node.Name()
}

// madeFile is a backup in the directory.
type madeFile struct {
	path     string
	modified int64 // seconds since 1970
	size     int64 // in bytes

	// Term and Index order backups by their states, whatever the clock was.
	snapshot.Manifest
}

// made returns the backups of this node, and those of its cluster that have a name of earlier
// versions, which does not say the node. The one with the newest state comes last.
func (k *Keeper) made() (all []madeFile) {
	entries, _ := os.ReadDir(k.Dir) // if it cannot be read, saving fails as well
	for _, e := range entries {
		end, own := strings.CutPrefix(e.Name(), k.prefix())
		if !own {
			end = strings.TrimPrefix(e.Name(), "cpctl")
		}
		if !stamp().MatchString(end) {
			continue
		}

		f := madeFile{path: filepath.Join(k.Dir, e.Name())}
		var err error
		if f.Manifest, err = readManifest(f.path); err != nil && !own || err == nil && f.ClusterID != k.Node.ClusterID() {
			continue
		}
		if st, err := e.Info(); err == nil {
			f.modified, f.size = st.ModTime().Unix(), st.Size()
		}
		all = append(all, f)
	}

	slices.SortFunc(all, func(a, b madeFile) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(a.modified, b.modified))
	})
	return all
}

// List returns the backups of this node.
func (k *Keeper) List() ([]cluster.Archive, error) {
	if _, err := os.ReadDir(k.Dir); err != nil {
		return nil, err
	}

	var archives []cluster.Archive
	for _, f := range k.made() {
		path, err := filepath.Abs(f.path)
		if err != nil {
			return nil, err
		}
		archives = append(archives, cluster.Archive{
			Node:     k.Node.Name(),
			Kind:     cluster.ArchiveBackup,
			Path:     path,
			Revision: f.Revision,
			Size:     f.size,
			SavedAt:  store.TimeOf(time.Unix(f.modified, 0)),
		})
	}
	return archives, nil
}

// readManifest reads the first member of an archive.
func readManifest(path string) (m snapshot.Manifest, err error) {
	f, err := os.Open(path)
	if err != nil {
		return m, err
	}
	defer f.Close()

	const most = 1 << 20
	unpacked, err := gzip.NewReader(io.LimitReader(f, most))
	if err != nil {
		return m, err
	}
	members := tar.NewReader(io.LimitReader(unpacked, most))
	if _, err := members.Next(); err != nil {
		return m, err
	}
	return m, json.NewDecoder(members).Decode(&m)
}

// prune removes the oldest backups beyond those that are kept, and never the one that was just
// made.
func (k *Keeper) prune(newest string) error {
	old := slices.DeleteFunc(k.made(), func(f madeFile) bool { return f.path == newest })
	for _, f := range old[:max(len(old)-(k.Keep-1), 0)] {
		if err := remove(f.path); err != nil {
			return err
		}
	}
	return nil
}
