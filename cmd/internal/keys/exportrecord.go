package keys

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/savefile"
	"github.com/cpctl/cpctl/pkg/store"
)

// recordName is the file that lists the files which "key export --all" has written. The command
// never touches others. A line is "acme.jwk cluster/ID". Earlier versions wrote only the name, and
// they ignore words with a slash.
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

// ownFiles returns the recorded files that the command may replace or remove, sorted. keys are
// those of the cluster, by tenant.
//
// A file from another cluster is included only if this cluster has its key too, as after
// "restore --offline". Earlier versions kept the files of only one cluster in a directory, so if
// one of their files has a key of this cluster, all of them are from it.
func (d *keyDir) ownFiles(record keyRecord, clusterID string, keys map[string][]Item) (own []string) {
	var unmarked []string
	unmarkedAreOwn := false
	for name, from := range record {
		switch {
		case from == clusterID:
			own = append(own, name)
		case from == "":
			unmarked = append(unmarked, name)
			unmarkedAreOwn = unmarkedAreOwn || d.hasKeyOf(name, keys)
		case d.hasKeyOf(name, keys):
			own = append(own, name)
		}
	}
	if unmarkedAreOwn {
		own = append(own, unmarked...)
	}
	slices.Sort(own)
	return own
}

// hasKeyOf reports whether a file has one of the keys of its tenant, in any state.
func (d *keyDir) hasKeyOf(name string, keys map[string][]Item) bool {
	st, err := os.Lstat(d.file(name))
	if err != nil || !st.Mode().IsRegular() || st.Size() > maxKeyFile {
		return false
	}

	b, err := os.ReadFile(d.file(name))
	defer clear(b)
	var file struct{ KID string }
	if err != nil || json.Unmarshal(b, &file) != nil {
		return false
	}

	tenant, _, _ := strings.Cut(name, ".")
	return slices.ContainsFunc(keys[tenant], func(k Item) bool {
		// A revoked key no longer has a public part to compare.
		return k.KID == file.KID && (k.State == store.KeyRevoked || isPrivatePart(b, k))
	})
}

// nextRecord returns the record in which the cluster has the files kept. It retains the entries
// of other clusters while their files exist.
func (d *keyDir) nextRecord(record keyRecord, clusterID string, kept []string) keyRecord {
	next := keyRecord{}
	for name, from := range record {
		if from == clusterID {
			continue
		}
		if _, err := os.Lstat(d.file(name)); err == nil {
			next[name] = from
		}
	}
	for _, name := range kept {
		next[name] = clusterID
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
		b = append(b, name...)
		if next[name] != "" {
			b = fmt.Appendf(b, " cluster/%s", next[name])
		}
		b = append(b, '\n')
	}
	err := savefile.Save(d.file(recordName), b)
	if err == nil {
		err = os.Chmod(d.file(recordName), 0o644) // another user may export the next time
	}
	if err != nil {
		return cli.Usagef("--out-dir: %s", cli.FileReason(d.path, err))
	}
	return nil
}
