package keys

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

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/store"
)

// recordName is the name of the file that lists the files written by "key export --all". The command
// never touches unlisted files. Each line has the form "acme.jwk cluster/ID". Earlier versions wrote
// only the file name, and they ignore words that contain a slash.
const recordName = ".cpctl-keys"

// keyRecord maps the name of each exported file to the id of its cluster, which is empty if an
// earlier version wrote it.
type keyRecord map[string]string

func (d *keyDir) readRecord() (keyRecord, error) {
	b, err := os.ReadFile(d.file(recordName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Usagef("--out-dir: %s", cli.FileReason(d.file(recordName), err))
	}

	record := keyRecord{}
	for line := range strings.Lines(string(b)) {
		name, clusterID, _ := strings.Cut(strings.TrimSpace(line), " cluster/")
		if filepath.Base(name) == name {
			record[name] = clusterID
		}
	}
	return record, nil
}

// unknownCluster is the cluster ID recorded for files that an earlier version exported from another
// cluster.
const unknownCluster = "unknown"

// assignUnmarked returns a copy of the record in which every entry has a cluster ID. Earlier
// versions recorded no ID, and exported only one cluster into a directory. Their entries are
// normally assigned to the current cluster. They get unknownCluster instead if at least one file
// must have come from another cluster and no file holds a key of the current cluster.
func (d *keyDir) assignUnmarked(record keyRecord, wanted map[string]Item, keys map[string][]Item) keyRecord {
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

// ownFiles returns the sorted names of the recorded files that the command may replace or remove.
// keys holds the cluster's keys by tenant. A file from another cluster is included only if this
// cluster has the same key, as it does after "restore --offline".
func (d *keyDir) ownFiles(record keyRecord, keys map[string][]Item) (own []string) {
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
func (d *keyDir) hasKeyOf(name string, keys map[string][]Item) bool {
	b, err := d.readKeyFile(name)
	defer clear(b)
	if err != nil {
		return false
	}
	_, _, thumbprint := identifyPrivateKey(b)
	if thumbprint == "" {
		return false
	}

	tenant, _, _ := strings.Cut(name, ".")
	return slices.ContainsFunc(keys[tenant], func(k Item) bool {
		if k.State == store.KeyRevoked { // its public part is gone, but a generated kid equals the thumbprint
			return k.KID == thumbprint
		}
		other, err := store.Thumbprint(k.PublicJWK)
		return err == nil && other == thumbprint
	})
}

// readKeyFile reads a file in the directory. It rejects anything but a small regular file.
func (d *keyDir) readKeyFile(name string) ([]byte, error) {
	st, err := os.Lstat(d.file(name))
	if err != nil {
		return nil, err
	}
	if !st.Mode().IsRegular() || st.Size() > maxKeyFile {
		return nil, errors.New("not a key file")
	}
	return os.ReadFile(d.file(name))
}

// setAside renames a key file that was exported from another cluster, to free its name for a key of
// this cluster. The new name is derived from the content, so the rename never overwrites a
// different key. The new name does not end in .jwk, so signers ignore the file.
func (d *keyDir) setAside(name string) error {
	b, err := d.readKeyFile(name)
	defer clear(b)
	sum := sha256.Sum256(b)
	aside := fmt.Sprintf("%s.foreign-%x", d.file(name), sum[:8])
	if err == nil {
		err = os.Rename(d.file(name), aside)
	}
	if err != nil {
		return store.Errorf(store.CodeExists, "cannot rename a key file that was exported from another cluster: %s", cli.FileReason(d.file(name), err)).
			WithHint("remove the file, or use another --out-dir")
	}

	d.env.Note("%s came from another cluster and is kept as %s; remove it when it is no longer needed", d.file(name), aside)
	return nil
}

// nextRecord returns a new record that assigns the files in kept to this cluster. Entries of other
// clusters are retained as long as their files exist.
func (d *keyDir) nextRecord(record keyRecord, kept []string) keyRecord {
	next := keyRecord{}
	for name, from := range record {
		if from == d.clusterID {
			continue
		}
		if _, err := os.Lstat(d.file(name)); err == nil {
			next[name] = from
		}
	}
	for _, name := range kept {
		next[name] = d.clusterID
	}
	return next
}

// saveRecord writes the next record if it differs from the old one.
func (d *keyDir) saveRecord(old, next keyRecord) error {
	if maps.Equal(old, next) {
		return nil
	}

	var b []byte
	for _, name := range slices.Sorted(maps.Keys(next)) {
		b = fmt.Appendf(b, "%s cluster/%s\n", name, next[name])
	}
	err := cli.SaveFile(d.file(recordName), b)
	if err == nil {
		err = os.Chmod(d.file(recordName), 0o644) // a different user may run the next export
	}
	if err != nil {
		return cli.Usagef("--out-dir: %s", cli.FileReason(d.path, err))
	}
	return nil
}
