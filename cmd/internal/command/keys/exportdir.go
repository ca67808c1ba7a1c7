package keys

import (
	"context"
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
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// keyDir keeps the active keys of all tenants in a directory, one file per key. See [fileNames].
type keyDir struct {
	env     *cli.Env
	path    string
	group   int  // ID of the group that may read the files; 0 for none
	created bool // whether begin created the directory

	// clusterID identifies the cluster whose keys were read last.
	clusterID string

	due     keyChanges             // changes since the last update, and exports to retry
	checked map[string]checkedFile // files known to hold the expected key, by name
}

// checkedFile caches a successful key comparison: the file's metadata at that time, and the key ID.
type checkedFile struct {
	file fs.FileInfo
	kid  string
}

func (d *keyDir) tenant() string         { return "" }
func (d *keyDir) isFatal(err error) bool { return !isTemporary(err) }
func (d *keyDir) staleMessage() string   { return d.path + " is not up to date" }

// begin creates the directory if it does not exist.
func (d *keyDir) begin() error {
	if err := cli.CheckOutput(d.path); err != nil {
		return err
	}

	err := os.Mkdir(d.path, 0o700)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	d.created = err == nil
	if err == nil && d.group != 0 {
		err = errors.Join(os.Chown(d.path, -1, d.group), os.Chmod(d.path, 0o750))
	}
	if err != nil {
		return cli.Usagef("--out-dir: %s", cli.FileReason(d.path, err))
	}
	return nil
}

// discard removes the directory if begin created it and it contains no keys.
func (d *keyDir) discard() {
	left, err := os.ReadDir(d.path)
	others := slices.ContainsFunc(left, func(file fs.DirEntry) bool { return file.Name() != recordName })
	if d.created && err == nil && !others {
		os.Remove(d.file(recordName))
		os.Remove(d.path)
	}
}

// update removes the files of keys that may no longer sign, and then exports the missing active
// keys. The removal comes first because it works without a leader.
func (d *keyDir) update(ctx context.Context, changed keyChanges) (modified bool, err error) {
	d.due = d.due.add(changed)
	if !d.due.all && len(d.due.owners) == 0 {
		return false, nil
	}
	keys, err := d.read(ctx)
	if err != nil {
		return false, err
	}
	stored, err := d.readRecord()
	if err != nil {
		return false, err
	}

	wanted := fileNames(keys)
	record := d.assignUnmarked(stored, wanted, keys)
	own := d.ownFiles(record, keys)
	kept, err := d.clean(own, wanted, keys)
	if err != nil {
		return false, err
	}
	modified = len(kept) < len(own)

	missing, occupied := d.missing(kept, wanted)
	blocked := map[string]error{}
	for _, name := range occupied {
		if _, recorded := record[name]; !recorded {
			blocked[name] = store.Errorf(store.CodeExists, "%s contains a different key and was not written by this command", d.file(name)).
				WithHint("remove the file, or use another --out-dir")
		} else if err := d.setAside(name); err != nil {
			blocked[name] = err
		} else {
			missing, modified = append(missing, name), true
		}
	}
	for name := range wanted {
		if blocked[name] == nil {
			kept = append(kept, name)
		}
	}
	next := d.nextRecord(record, kept)
	// Record the files before writing them, so that a later run can always remove them.
	if err := d.saveRecord(stored, next); err != nil {
		return modified, err
	}

	others := 0
	for _, from := range next {
		if from != d.clusterID {
			others++
		}
	}
	if others > 0 && d.due.all {
		d.env.Note("%s: %s from another cluster left unchanged", d.path, output.Plural(others, "key file"))
	}

	d.due = keyChanges{}
	var failed []error
	for _, name := range slices.Sorted(maps.Keys(blocked)) {
		d.due.owners = append(d.due.owners, wanted[name].Tenant)
		failed = append(failed, temporaryError{blocked[name]})
	}
	exported, err := d.export(ctx, wanted, missing)
	return modified || exported, errors.Join(append(failed, err)...)
}

// clean removes key files whose keys may no longer sign. It considers only the files listed in own,
// which this command manages, and returns the names of those that remain.
func (d *keyDir) clean(own []string, wanted map[string]Item, keys map[string][]Item) (kept []string, err error) {
	for _, name := range own {
		tenant, _, _ := strings.Cut(name, ".")
		unchanged := !d.due.all && !slices.Contains(d.due.owners, tenant)
		if unchanged || d.mayStay(name, wanted, keys[tenant]) {
			kept = append(kept, name)
			continue
		}
		if err := d.remove(name); err != nil {
			return nil, err
		}
	}
	return kept, nil
}

// missing returns the names of the key files that need to be exported. foreign lists the needed
// names that are occupied by files which this command does not manage (those not listed in own).
func (d *keyDir) missing(own []string, wanted map[string]Item) (missing, foreign []string) {
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if d.holdsKey(name, wanted[name]) {
			continue
		}
		if _, err := os.Lstat(d.file(name)); err == nil && !slices.Contains(own, name) {
			foreign = append(foreign, name)
			continue
		}
		missing = append(missing, name)
	}
	return missing, foreign
}

// read returns the keys of the tenants in d.due and updates d.clusterID. A stale read is enough: the
// node's state is at least as new as its published files, and is available without a leader.
func (d *keyDir) read(ctx context.Context) (keys map[string][]Item, err error) {
	keys = map[string][]Item{}
	read := cluster.ReadOptions{Stale: true}
	err = d.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		if d.due.all {
			// A status request waits for unresponsive members, so skip it when only some tenants
			// have changed. If the node is replaced while --follow runs, all keys are read again,
			// along with the status.
			status, err := c.Status(ctx)
			if err != nil {
				return err
			}
			d.clusterID = status.ClusterID

			all, _, err := readAllKeys(ctx, c, &reading.Flags{ReadOptions: read})
			for _, k := range all {
				if k.Tenant != store.GlobalOwner {
					keys[k.Tenant] = append(keys[k.Tenant], k)
				}
			}
			return err
		}
		for _, tenant := range d.due.owners {
			keys[tenant], _, err = readKeyset(ctx, c, tenant, read)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return err
			}
		}
		return nil
	})
	return keys, err
}

// fileNames maps file names to active keys. The name is acme.jwk for the tenant's default algorithm
// and, for example, acme.ES256.jwk for an additional algorithm.
func fileNames(keys map[string][]Item) map[string]Item {
	files := map[string]Item{}
	for tenant, all := range keys {
		name := tenant + ".jwk" // the active key of the default algorithm comes first
		for _, k := range all {
			if k.State != store.KeyActive {
				continue
			}
			if _, further := files[name]; further {
				files[tenant+"."+k.Alg+".jwk"] = k
				continue
			}
			files[name] = k
		}
	}
	return files
}

func (d *keyDir) file(name string) string { return filepath.Join(d.path, name) }

// mayStay reports whether a file can be kept: it holds either the active key, or an earlier key that
// is not revoked. Signers can use the earlier key until the export of the active key succeeds,
// because its tokens can still be verified.
func (d *keyDir) mayStay(name string, wanted map[string]Item, keys []Item) bool {
	k, signs := wanted[name]
	if !signs || d.holdsKey(name, k) {
		return signs
	}

	b, err := os.ReadFile(d.file(name))
	defer clear(b)
	var has struct{ KID string }
	if err != nil || json.Unmarshal(b, &has) != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(keys, func(k Item) bool { return k.KID == has.KID && k.State != store.KeyRevoked })
}

// holdsKey reports whether the file holds the private part of k. It also sets the file's mode and
// group.
func (d *keyDir) holdsKey(name string, k Item) bool {
	st, err := os.Lstat(d.file(name))
	if err != nil || !st.Mode().IsRegular() || st.Size() > maxKeyFile {
		return false
	}
	was := d.checked[name]
	if was.kid == k.KID && os.SameFile(was.file, st) && was.file.ModTime().Equal(st.ModTime()) && was.file.Size() == st.Size() {
		return true
	}

	b, err := os.ReadFile(d.file(name))
	defer clear(b)
	if err != nil || !isPrivatePart(b, k) || cli.ShareFile(d.file(name), d.group) != nil {
		return false
	}
	d.checked[name] = checkedFile{st, k.KID}
	return true
}

// isPrivatePart reports whether jwk is the private key of k.
func isPrivatePart(jwk []byte, k Item) bool {
	kid, alg, thumbprint := identifyPrivateKey(jwk)
	want, err := store.Thumbprint(k.PublicJWK)
	return err == nil && kid == k.KID && alg == k.Alg && thumbprint == want
}

// identifyPrivateKey returns empty strings unless the JWK is one valid private key.
func identifyPrivateKey(jwk []byte) (kid, alg, thumbprint string) {
	read, err := pki.ReadSigningKeys(jwk, "")
	if err != nil || len(read) != 1 || read[0].Private == nil {
		return "", "", ""
	}
	defer clear(read[0].Private)

	_, thumbprint, err = pki.CheckImportedKey(&read[0])
	if err != nil {
		return "", "", ""
	}
	return read[0].KID, read[0].Alg, thumbprint
}

// export exports the missing keys. Tenants whose export fails are added to d.due for a retry.
func (d *keyDir) export(ctx context.Context, wanted map[string]Item, missing []string) (modified bool, err error) {
	var failed []error
	down := false // the cluster is unavailable, so skip the remaining exports
	for _, name := range missing {
		k := wanted[name]
		if !down {
			err = d.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
				to := cli.PrivateOut{Path: d.file(name), Group: d.group}
				return exportToFile(ctx, d.env, c, cluster.ExportRequest{Tenant: k.Tenant, KID: k.KID}, to)
			})
			if err == nil {
				modified = true
				continue
			}
			down = isTemporary(err)
			if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrRefused) { // the key has changed again
				err = temporaryError{err}
			}
			failed = append(failed, err)
		}
		d.due.owners = append(d.due.owners, k.Tenant)
	}
	return modified, errors.Join(failed...)
}

// remove deletes a key file that this command wrote.
func (d *keyDir) remove(name string) error {
	err := os.Remove(d.file(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot remove the file of a key that must no longer be used for signing: %w", err)
	}
	d.env.Note("%s removed: its key must no longer be used for signing", d.file(name))
	return nil
}
