package keydir

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// recordName is the name of the file that lists the key files that cpctl has written.
// Each line has the form "acme.jwk cluster/ID", and their order does not matter. Earlier versions wrote
// only the file name, and they ignore words that contain a slash.
const recordName = ".cpctl-keys"

// keyRecord maps the name of each exported file to the id of its cluster, which is empty if an
// earlier version wrote it.
type keyRecord map[string]string

// cachedRecord is the content of the record's file, so that a change of one tenant does not have to
// parse the entries of all.
type cachedRecord struct {
	file     fs.FileInfo // taken before the file was read; nil if it must be read again
	byTenant map[string]keyRecord
	torn     bool // the last line has no end
}

func (c *cachedRecord) add(name, clusterID string) {
	tenant := tenantOf(name)
	if c.byTenant[tenant] == nil {
		c.byTenant[tenant] = keyRecord{}
	}
	c.byTenant[tenant][name] = clusterID
}

// lines returns the entries as they are stored, sorted by name.
func (r keyRecord) lines() (b []byte) {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		b = fmt.Appendf(b, "%s cluster/%s\n", name, r[name])
	}
	return b
}

// readRecord returns the entries of the tenants that s covers.
func (d *Dir) readRecord(s State) (keyRecord, error) {
	info, err := os.Stat(d.file(recordName))
	if err != nil || s.Complete || !unchanged(d.record.file, info) {
		if err := d.loadRecord(info); err != nil {
			return nil, err
		}
	}

	tenants := maps.Keys(s.Keys)
	if s.Complete {
		tenants = maps.Keys(d.record.byTenant)
	}
	record := keyRecord{}
	for tenant := range tenants {
		maps.Copy(record, d.record.byTenant[tenant])
	}
	return record, nil
}

// loadRecord reads the record's file into d.record.
func (d *Dir) loadRecord(info fs.FileInfo) error {
	b, err := os.ReadFile(d.file(recordName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return unusable(d.file(recordName), err)
	}

	d.record = cachedRecord{file: info, byTenant: map[string]keyRecord{}}
	for line := range strings.Lines(string(b)) {
		name, clusterID, _ := strings.Cut(strings.TrimSpace(line), " cluster/")

		// A crash can interrupt an append. The beginning of a name may be the name of an unrelated file.
		d.record.torn = !strings.HasSuffix(line, "\n")
		incomplete := d.record.torn && !strings.HasSuffix(name, ".jwk")
		if !incomplete && filepath.Base(name) == name {
			d.record.add(name, clusterID)
		}
	}
	return nil
}

// unknownCluster is the cluster ID recorded for files that an earlier version exported from another
// cluster.
const unknownCluster = "unknown"

// assignUnmarked returns a copy of the record in which every entry has a cluster ID. Earlier versions
// recorded no ID, but exported only one cluster into a directory. Their entries are normally assigned
// to the current cluster. They are assigned to unknownCluster if no file holds a key of the current
// cluster and at least one file must have come from another cluster.
func (d *Dir) assignUnmarked(record keyRecord, wanted map[string]Key, keys map[string][]Key) keyRecord {
	var unmarked []string
	for name, from := range record {
		if from == "" {
			unmarked = append(unmarked, name)
		}
	}

	hasOwnKey := func(name string) bool { return d.hasKeyOf(name, keys) }
	// A file that is newer than the active key would contain that key if it had been exported from
	// this cluster.
	newerThanActiveKey := func(name string) bool {
		active, found := wanted[name]
		st, err := os.Lstat(d.file(name))
		return found && err == nil && st.ModTime().After(active.ActivatedAt.Std())
	}
	from := d.clusterID
	if slices.ContainsFunc(unmarked, newerThanActiveKey) && !slices.ContainsFunc(unmarked, hasOwnKey) {
		from = unknownCluster
	}

	assigned := maps.Clone(record)
	for _, name := range unmarked {
		assigned[name] = from
	}
	return assigned
}

// adoptUnlisted adds this cluster's unlisted files to record, because .cpctl-keys may have been lost.
func (d *Dir) adoptUnlisted(record keyRecord, wanted map[string]Key, s State) {
	unlisted := func(name string) bool { _, listed := record[name]; return !listed }

	// Files that this process maintains are known even if their tenant has been deleted.
	tenants := maps.Keys(s.Keys)
	if s.Complete {
		tenants = maps.Keys(d.expected)
	}
	for tenant := range tenants {
		for _, file := range d.expected[tenant] {
			if unlisted(file.Name) && d.holdsKey(file.Name, file.Key) {
				record[file.Name] = d.clusterID
			}
		}
	}

	for name := range wanted {
		if unlisted(name) && d.hasKeyOf(name, s.Keys) {
			record[name] = d.clusterID
		}
	}

	// Adopting a file with any other name removes it. Someone may have exported it by hand, so that is
	// done only if its key is revoked.
	for tenant, keys := range s.Keys {
		revoked := slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return k.State != store.KeyRevoked })
		names := map[string]bool{}
		for _, k := range revoked {
			names[tenant+".jwk"], names[tenant+"."+k.Alg+".jwk"] = true, true
		}
		for name := range names {
			if unlisted(name) && d.hasKeyOf(name, map[string][]Key{tenant: revoked}) {
				record[name] = d.clusterID
			}
		}
	}
}

// ownFiles returns the sorted names of the recorded files that a Dir may replace or remove.
// keys holds the cluster's keys by tenant. A file from another cluster is included only if this
// cluster has the same key, as it does after "restore --offline".
func (d *Dir) ownFiles(record keyRecord, keys map[string][]Key) (own []string) {
	for name, from := range record {
		if from == d.clusterID || d.hasKeyOf(name, keys) {
			own = append(own, name)
		}
	}
	slices.Sort(own)
	return own
}

// hasKeyOf reports whether a file has one of the keys of its tenant, in any state. It compares
// thumbprints, because different imported keys can have the same kid.
func (d *Dir) hasKeyOf(name string, keys map[string][]Key) bool {
	b, err := d.readKeyFile(name)
	defer clear(b)
	if err != nil {
		return false
	}
	_, _, thumbprint := identifyPrivateKey(b)
	if thumbprint == "" {
		return false
	}

	return slices.ContainsFunc(keys[tenantOf(name)], func(k Key) bool {
		if k.State == store.KeyRevoked { // a revoked key has no public part, but a generated key's kid is its thumbprint
			return k.KID == thumbprint
		}
		other, err := store.Thumbprint(k.PublicJWK)
		return err == nil && other == thumbprint
	})
}

// readKeyFile reads a file in the directory. It rejects anything but a small regular file.
func (d *Dir) readKeyFile(name string) ([]byte, error) {
	st, err := os.Lstat(d.file(name))
	if err != nil {
		return nil, err
	}
	if !st.Mode().IsRegular() || st.Size() > maxKeyFile {
		return nil, errors.New("not a key file")
	}
	return os.ReadFile(d.file(name))
}

// setAside renames a file of another cluster whose name this cluster needs. The new name depends on
// the content, so it never replaces a different key. It does not end in .jwk, so signers ignore it.
func (d *Dir) setAside(name string) error {
	b, err := d.readKeyFile(name)
	defer clear(b)
	sum := sha256.Sum256(b)
	aside := fmt.Sprintf("%s.foreign-%x", d.file(name), sum[:8])
	if err == nil {
		err = os.Rename(d.file(name), aside)
	}
	if err != nil {
		return store.Errorf(store.CodeExists, "cannot rename a key file that was exported from another cluster: %s", unusable(d.file(name), err)).
			WithHint("remove the file, or use another %s", d.Flag)
	}

	d.note("%s came from another cluster and is kept as %s; remove it when it is no longer needed", d.file(name), aside)
	return nil
}

// nextRecord returns a new record that assigns the files in kept to this cluster. Entries of other
// clusters are retained as long as their files exist.
func (d *Dir) nextRecord(record keyRecord, kept map[string]bool) keyRecord {
	next := keyRecord{}
	for name, from := range record {
		if from == d.clusterID {
			continue
		}
		if _, err := os.Lstat(d.file(name)); err == nil {
			next[name] = from
		}
	}
	for name := range kept {
		next[name] = d.clusterID
	}
	return next
}

// saveRecord replaces the entries in old, which came from readRecord, with those in next. It writes
// nothing if they are equal.
func (d *Dir) saveRecord(old, next keyRecord) error {
	if maps.Equal(old, next) {
		return nil
	}
	added := maps.Clone(next)
	maps.DeleteFunc(added, func(name, from string) bool { was, listed := old[name]; return listed && was == from })
	onlyAdds := len(old)+len(added) == len(next)
	if onlyAdds && d.appendRecord(added) {
		return nil
	}

	all := keyRecord{}
	for _, entries := range d.record.byTenant {
		maps.Copy(all, entries)
	}
	for name := range old {
		delete(all, name)
	}
	maps.Copy(all, next)
	d.record = cachedRecord{}

	share := func(path string) error { return os.Chmod(path, 0o644) } // a different user may run the next export
	if err := d.replace(recordName, all.lines(), share); err != nil {
		return unusable(d.Path, err)
	}
	return nil
}

// appendRecord adds entries at the end of the record's file, so that a new tenant costs no more among thousands of
// others. If it returns false, the file must be replaced, for example because it belongs to another user.
func (d *Dir) appendRecord(added keyRecord) bool {
	link, err := os.Lstat(d.file(recordName))
	if err != nil || d.record.torn || !unchanged(d.record.file, link) { // this also rules out a symbolic link
		return false
	}
	f, err := os.OpenFile(d.file(recordName), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	if opened, err := f.Stat(); err != nil || !os.SameFile(link, opened) {
		return false
	}
	n, err := f.Write(added.lines())
	if err != nil || f.Sync() != nil {
		return false
	}

	for name, from := range added {
		d.record.add(name, from)
	}
	d.record.file = nil
	if now, err := f.Stat(); err == nil && now.Size() == link.Size()+int64(n) { // no other process has appended
		d.record.file = now
	}
	return true
}
