package backup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/offlinesource"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/files/savefile"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// errNoDirectory means that the backup directory is missing.
var errNoDirectory = errors.New("the directory does not exist: create it, or mount its disk")

// Suffixes of files that do not count as backups.
const (
	unfinished = ".unfinished.tgz"
	notCopied  = ".not-copied.tgz"
)

// stampTime is the layout of the time in a file's name, which is in UTC.
const stampTime = "20060102T150405Z"

// stamp matches the end of a backup's file name: a human-readable time and the revision. In files
// from earlier versions of cpctl, only "cpctl" precedes this suffix.
var stamp = lazy.Regexp(`^-\d{8}T\d{6}Z-r\d+\.tgz$`)

// file returns the path of this node's file with the given suffix. The name includes the cluster ID
// and the node name, so that several nodes and clusters can share a directory.
func (k *Keeper) file(suffix string) string { return filepath.Join(k.Dir, k.prefix()+suffix) }

func (k *Keeper) prefix() string { return "cpctl-" + k.owner() }

// owner returns the part of a file's name that identifies the cluster and the node.
func (k *Keeper) owner() string {
	cluster, _, _ := strings.Cut(k.Node.ClusterID(), "-") // the first 8 hex digits of the UUID
	return cluster + "-" + k.Node.Name()
}

// keyFile returns the path of the encrypted cluster key that belongs to an archive.
func keyFile(archive string) string { return strings.TrimSuffix(archive, ".tgz") + ".key" }

func remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// removeBackup deletes an archive and then its key file, if there is one.
func removeBackup(archive string) error {
	if err := remove(archive); err != nil {
		return err
	}
	return remove(keyFile(archive))
}

// moveBackup renames an archive and its key file, if there is one.
func moveBackup(from, to string) error {
	err := disk.Move(disk.Real{}, keyFile(from), keyFile(to))
	if errors.Is(err, os.ErrNotExist) {
		err = remove(keyFile(to))
	}
	return errors.Join(err, disk.Move(disk.Real{}, from, to))
}

// backupFile is a backup in the directory.
type backupFile struct {
	path     string
	modified int64 // in Unix seconds
	size     int64 // in bytes

	// The manifest's Term and Index order the backups independently of the clock.
	snapshot.Manifest
}

// listBackups returns this node's backups, oldest state first. It includes this cluster's backups
// from earlier versions, whose names do not identify the node.
func (k *Keeper) listBackups() (all []backupFile) {
	entries, _ := os.ReadDir(k.Dir) // if it cannot be read, saving fails as well
	for _, e := range entries {
		end, own := strings.CutPrefix(e.Name(), k.prefix())
		if !own {
			end = strings.TrimPrefix(e.Name(), "cpctl")
		}
		if !stamp().MatchString(end) {
			continue
		}

		f := backupFile{path: filepath.Join(k.Dir, e.Name())}
		var err error
		f.Manifest, err = offlinesource.ReadManifest(f.path)
		unknownOrigin := err != nil && !own
		otherCluster := err == nil && f.ClusterID != k.Node.ClusterID()
		if unknownOrigin || otherCluster {
			continue
		}
		if st, err := e.Info(); err == nil {
			f.modified, f.size = st.ModTime().Unix(), st.Size()
		}
		all = append(all, f)
	}

	slices.SortFunc(all, func(a, b backupFile) int { return cmp.Or(compareStates(a, b), compareTimes(a, b)) })
	return all
}

func compareStates(a, b backupFile) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

func compareTimes(a, b backupFile) int { return cmp.Compare(a.modified, b.modified) }

// List returns the backups of this node.
func (k *Keeper) List() ([]cluster.Archive, error) {
	if _, err := os.ReadDir(k.Dir); errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("--backup-dir %s: %w", k.Dir, errNoDirectory)
	} else if err != nil {
		return nil, err
	}

	var archives []cluster.Archive
	for _, f := range k.listBackups() {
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

// prune deletes the oldest backups until only k.Keep are left. It never deletes the backup that was
// just saved, whose path is the argument. A backup that cannot be deleted does not stop the others.
func (k *Keeper) prune(newest string) error {
	var old []backupFile
	var errs []error
	for _, f := range k.deletionOrder(newest) {
		if err := cmp.Or(savefile.CheckPrunable(f.path), savefile.CheckPrunable(keyFile(f.path))); err != nil {
			errs = append(errs, err)
		} else if f.path != newest {
			old = append(old, f)
		}
	}
	for _, f := range old[:max(len(old)-(k.Keep-1), 0)] {
		errs = append(errs, removeBackup(f.path))
	}
	return errors.Join(errs...)
}

// deletionOrder returns this node's backups in the order in which they expire. That is normally the
// order of their states, which a wrong clock cannot change.
//
// If a backup is ahead of the one that was just saved, the node's disk was reverted. The backups of
// the lost states would then outlast all new ones, so the files' times decide instead. Only the most
// advanced backup keeps its place, because it may be the only record of the lost changes.
func (k *Keeper) deletionOrder(newest string) []backupFile {
	all := k.listBackups()
	saved := slices.IndexFunc(all, func(f backupFile) bool { return f.path == newest })
	last := len(all) - 1
	if saved >= 0 && compareStates(all[last], all[saved]) > 0 {
		slices.SortStableFunc(all[:last], compareTimes)
	}
	return all
}
