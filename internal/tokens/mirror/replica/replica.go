// Package replica holds a mirror's copy of the state, in memory and in one synced file.
//
// Published files are never synced, so a mirror that boots while the cluster is unreachable
// republishes them from this copy. The copy contains only published documents, and therefore no
// private key in plaintext.
//
// The file is a log. A change costs one append and one sync, and the file is rewritten when it has
// grown to twice the size of the state, or has documents of a tenant that the state has lost. format.go
// describes the layout, and how a write that a crash interrupted is told apart from damage.
package replica

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// FileName is the name of the copy in a mirror's data directory.
const FileName = "mirror.state"

// tempName is the name of a new copy until it is complete.
const tempName = disk.Unsaved + FileName

// slack is how far the file may exceed twice the size of the state, so that a small state is not
// rewritten every few changes.
const slack = 1 << 20

// A Position identifies a state of the cluster.
type Position struct {
	// Generation increases with each recovery, after which Index may be lower than before.
	Generation uint64

	Index    uint64
	Term     uint64
	Revision uint64
}

// Before reports whether p is an older state than q.
func (p Position) Before(q Position) bool {
	if p.Generation != q.Generation {
		return p.Generation < q.Generation
	}
	return p.Index < q.Index
}

// A Change replaces the published document at Path, or deletes it if Bytes is nil.
type Change struct {
	Path  string
	Bytes []byte
}

// A Replica is a copy of the state. It is not safe for concurrent use.
type Replica struct {
	fs   disk.FS
	path string
	dir  int

	image    *store.Image // nil if there is no state
	position Position

	// unsynced holds the paths that changed since the last Sync. It is nil if the file is up to date.
	unsynced map[string]struct{}

	fd    int   // the file, or -1 if the next Sync must write a new one
	size  int64 // length of the file
	limit int64 // length above which the file is rewritten
}

// Open returns an empty replica that is stored in dir. Call [Replica.Load] to read an existing copy.
func Open(fs disk.FS, dir string) (*Replica, error) {
	fd, err := disk.Open(dir)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: dir, Err: err}
	}
	return &Replica{fs: disk.Or(fs), path: filepath.Join(dir, FileName), dir: fd, fd: -1}, nil
}

// Load reads the stored copy, if there is one. After an error the replica is empty but usable, and
// the next Sync replaces the file.
func (r *Replica) Load() error {
	fd, err := disk.OpenFile(r.dir, FileName, unix.O_RDONLY)
	if err == unix.ENOENT {
		return nil
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: r.path, Err: err}
	}
	file := os.NewFile(uintptr(fd), r.path)
	defer file.Close()

	saved, err := readFile(file)
	if err != nil {
		return store.Errorf(store.CodeIntegrity, "%s is damaged: %v", r.path, err)
	}
	r.image, r.position = saved.image, saved.position
	if saved.lostTenant || r.resume(saved.length) != nil {
		// The state is intact, so serve it. Sync writes a new file, or reports why it cannot.
		r.closeFile()
		r.unsynced = map[string]struct{}{}
	}
	return nil
}

// resume prepares the file for appending after its first length bytes. It also syncs the file,
// because the previous process may have been killed before it did.
func (r *Replica) resume(length int64) error {
	fd, err := disk.OpenFile(r.dir, FileName, unix.O_RDWR)
	if err != nil {
		return err
	}
	r.fd, r.size, r.limit = fd, length, slack
	for doc := range r.image.Scan("") {
		r.limit += 2 * int64(len(doc.Path)+len(doc.Bytes))
	}
	return errors.Join(r.fs.Truncate(fd, length), r.fs.Datasync(fd), disk.SyncNames(r.fs, r.dir), r.fs.Pwrite(fd, header(length), 0))
}

// Image returns the state, or nil if there is none.
func (r *Replica) Image() *store.Image { return r.image }

// Position returns the position of [Replica.Image].
func (r *Replica) Position() Position { return r.position }

// Synced reports whether the state in memory is also on disk.
func (r *Replica) Synced() bool { return r.unsynced == nil }

// Apply changes the state in memory, and returns the paths that changed. It rejects a position that
// is older than the current one, and a result that does not have the given digest. After an error the
// state is unchanged.
func (r *Replica) Apply(to Position, changes []Change, digest store.Digest) (changed []string, err error) {
	if to.Before(r.position) {
		return nil, fmt.Errorf("index %d of generation %d is older than index %d of generation %d", to.Index, to.Generation, r.position.Index, r.position.Generation)
	}
	base := r.image
	if base == nil {
		base = store.NewImage()
	}
	tx := base.Begin()
	if err := applyChanges(tx, changes, digest.Bytes()); err != nil {
		return nil, err
	}
	image, changed := freeze(tx, to)
	if r.image != nil && to == r.position && len(changed) == 0 {
		return nil, nil
	}

	if losesTenant(base, image, changed) {
		r.closeFile() // the next Sync writes a file without the tenant's secret hashes
	}
	r.image, r.position = image, to
	if r.unsynced == nil {
		r.unsynced = make(map[string]struct{}, len(changed))
	}
	for _, path := range changed {
		r.unsynced[path] = struct{}{}
	}
	return changed, nil
}

// losesTenant reports whether a tenant of one image is missing from the next, or was replaced by another
// with the same slug. changed lists the paths at which the images differ.
func losesTenant(before, after *store.Image, changed []string) bool {
	return slices.ContainsFunc(changed, func(path string) bool {
		doc := before.Get(path)
		if doc == nil {
			return false
		}
		tenant, ok := doc.Head.(*store.Tenant)
		return ok && after.TenantUID(tenant.Slug) != before.TenantUID(tenant.Slug)
	})
}

func freeze(tx *store.Tx, at Position) (image *store.Image, changed []string) {
	tx.SetCounters(store.Counters{Revision: at.Revision})
	return tx.Freeze(at.Index, at.Term)
}

// applyChanges stores and deletes documents, and verifies the digest of the result. It rejects any
// path that is not that of a published document.
func applyChanges(tx *store.Tx, changes []Change, digest [32]byte) error {
	for _, c := range changes {
		if c.Bytes == nil {
			if err := deleteDocument(tx, c.Path); err != nil {
				return err
			}
			continue
		}

		doc, err := store.NewDoc(c.Path, c.Bytes)
		if err != nil {
			return err
		}
		if old := tx.Get(c.Path); old == nil || old.Sum != doc.Sum {
			tx.LoadDoc(doc)
		}
	}
	if tx.DataSum().Bytes() != digest {
		return errors.New("the documents do not match the digest")
	}
	return nil
}

// deleteDocument deletes the document at path, if there is one.
func deleteDocument(tx *store.Tx, path string) error {
	ref, err := store.ParsePath(path)
	if err != nil || tx.Get(path) == nil {
		return err
	}
	switch ref.Kind {
	case kinds.Tenant:
		return tx.Tenants().Delete(ref.Tenant)
	case kinds.Client:
		return tx.Clients(ref.Tenant).Delete(ref.Name)
	case kinds.Scope:
		return tx.Scopes(ref.Tenant).Delete(ref.Name)
	case kinds.Keyset:
		return tx.Keys(ref.Tenant).Delete(ref.Tenant)
	}
	return nil // a jwks.json is deleted with its keyset
}

// Sync makes the state durable. If that fails, it removes the file, because the caller goes on to
// publish the new state and must not return to the old one after a reboot. Sync can be retried.
func (r *Replica) Sync() (err error) {
	if r.Synced() {
		return nil
	}
	if r.fd < 0 || r.size > r.limit {
		err = r.rewrite()
	} else {
		err = r.appendChanges()
	}
	if err != nil {
		return &os.PathError{Op: "write", Path: r.path, Err: errors.Join(err, r.removeFile())}
	}
	r.unsynced = nil
	return nil
}

// appendChanges appends the documents that changed.
func (r *Replica) appendChanges() error {
	size, err := r.writeRecord(r.fd, r.size, maps.Keys(r.unsynced))
	if err != nil {
		return err
	}
	if err := r.fs.Datasync(r.fd); err != nil {
		return err
	}
	r.size = size
	return r.fs.Pwrite(r.fd, header(size), 0)
}

// rewrite replaces the file with one that has a single record.
func (r *Replica) rewrite() error {
	r.closeFile()
	if err := r.unlink(tempName); err != nil {
		return err
	}
	fd, err := r.fs.Create(r.dir, tempName, 0o600)
	if err != nil {
		return err
	}
	r.fd = fd

	r.size, err = r.writeRecord(fd, headerSize, allPaths(r.image))
	if err != nil {
		return err
	}
	r.limit = 2*r.size + slack
	if err := r.fs.Pwrite(fd, header(r.size), 0); err != nil {
		return err
	}
	if err := r.fs.Sync(fd); err != nil {
		return err
	}
	if err := r.fs.Rename(r.dir, tempName, r.dir, FileName); err != nil {
		return err
	}
	return disk.SyncNames(r.fs, r.dir)
}

func allPaths(image *store.Image) iter.Seq[string] {
	return func(yield func(string) bool) {
		for doc := range image.Scan("") {
			if !yield(doc.Path) {
				return
			}
		}
	}
}

// Discard forgets the state and durably removes the file.
func (r *Replica) Discard() error {
	r.image, r.position, r.unsynced = nil, Position{}, nil
	if err := r.removeFile(); err != nil {
		return &os.PathError{Op: "remove", Path: r.path, Err: err}
	}
	return nil
}

func (r *Replica) removeFile() error {
	r.closeFile()
	return errors.Join(r.unlink(tempName), r.unlink(FileName), disk.SyncNames(r.fs, r.dir))
}

func (r *Replica) unlink(name string) error {
	if err := r.fs.Unlink(r.dir, name); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

func (r *Replica) closeFile() {
	if r.fd >= 0 {
		unix.Close(r.fd)
		r.fd = -1
	}
}

// Close closes the file without syncing it.
func (r *Replica) Close() {
	r.closeFile()
	unix.Close(r.dir)
}
