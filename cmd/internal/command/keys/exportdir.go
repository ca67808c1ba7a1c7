package keys

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/files/keydir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// keyDir exports the active keys of all tenants to a directory.
type keyDir struct {
	env   *cli.Env
	files keydir.Dir

	// clusterID identifies the cluster whose keys were read last.
	clusterID string

	due keyChanges // changes since the last update, and exports to retry
}

func newKeyDir(env *cli.Env, path string, group int) *keyDir {
	return &keyDir{env: env, files: keydir.Dir{Path: path, Group: group, Flag: "--out-dir", Note: env.Note}}
}

func (d *keyDir) tenant() string         { return "" }
func (d *keyDir) isFatal(err error) bool { return !isTemporary(err) }
func (d *keyDir) staleMessage() string   { return d.files.Path + " is not up to date" }
func (d *keyDir) damaged() bool          { return len(d.files.Damaged()) > 0 }

// begin creates the directory if it does not exist.
func (d *keyDir) begin() error {
	if err := cli.CheckOutput(d.files.Path); err != nil {
		return err
	}
	return explainUnusable(d.files.Create())
}

// explainUnusable turns an error about the directory itself into a usage error.
func explainUnusable(err error) error {
	if unusable, ok := errors.AsType[*keydir.UnusableError](err); ok {
		return cli.Usagef("--out-dir: %v", unusable)
	}
	return err
}

// update removes the files of keys that may no longer sign, and then exports the missing active
// keys. The removal comes first because it works without a leader.
func (d *keyDir) update(ctx context.Context, changed keyChanges) (modified bool, err error) {
	d.due = d.due.add(changed).add(keyChanges{owners: d.files.Damaged()})
	if !d.due.all && len(d.due.owners) == 0 {
		return false, nil
	}
	keys, err := d.read(ctx)
	if err != nil {
		return false, err
	}
	plan, err := d.files.Prepare(keydir.State{ClusterID: d.clusterID, Keys: keys, Complete: d.due.all})
	if err != nil {
		return plan.Modified, explainUnusable(err)
	}
	if plan.Foreign > 0 && d.due.all {
		d.env.Note("%s: %s from another cluster left unchanged", d.files.Path, output.Plural(plan.Foreign, "key file"))
	}

	d.due = keyChanges{}
	var failed []error
	for _, file := range plan.Blocked {
		d.due.owners = append(d.due.owners, file.Key.Tenant)
		failed = append(failed, temporaryError{file.Err})
	}
	exported, err := d.export(ctx, plan.Missing)
	return plan.Modified || exported, errors.Join(append(failed, err)...)
}

// read returns the keys of the tenants in d.due and updates d.clusterID. A stale read is enough: the
// node's state is at least as new as its published files, and is available without a leader.
func (d *keyDir) read(ctx context.Context) (keys map[string][]keydir.Key, err error) {
	keys = map[string][]keydir.Key{}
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
					keys[k.Tenant] = append(keys[k.Tenant], publicPart(k))
				}
			}
			return err
		}
		for _, tenant := range d.due.owners {
			set, _, err := readKeyset(ctx, c, tenant, read)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return err
			}
			keys[tenant] = nil // an empty entry marks a deleted tenant
			for _, k := range set {
				keys[tenant] = append(keys[tenant], publicPart(k))
			}
		}
		return nil
	})
	return keys, err
}

func publicPart(k Item) keydir.Key {
	return keydir.Key{Tenant: k.Tenant, KID: k.KID, Alg: k.Alg, State: k.State, PublicJWK: k.PublicJWK, ActivatedAt: k.ActivatedAt}
}

// export exports the missing keys. Tenants whose export fails are added to d.due for a retry.
func (d *keyDir) export(ctx context.Context, missing []keydir.File) (modified bool, err error) {
	var failed []error
	down := false // the cluster is unavailable, so skip the remaining exports
	for _, file := range missing {
		k := file.Key
		if !down {
			err = d.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
				to := cli.PrivateOut{Path: filepath.Join(d.files.Path, file.Name), Group: d.files.Group}
				return exportToFile(ctx, d.env, c, cluster.ExportRequest{Tenant: k.Tenant, KID: k.KID}, to, managedFile)
			})
			if err == nil {
				modified = true
				continue
			}
			down = isTemporary(err)
			if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrRefused) { // the key changed after it was read, so retry
				err = temporaryError{err}
			}
			failed = append(failed, err)
		}
		d.due.owners = append(d.due.owners, k.Tenant)
	}
	return modified, errors.Join(failed...)
}
