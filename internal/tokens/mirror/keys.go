package mirror

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/files/keydir"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkTimePerTenant limits how often key files are checked, so that a mirror of many tenants stays
// idle. With up to 100 tenants they are checked every second.
const checkTimePerTenant = 10 * time.Millisecond

// keys keeps the active private keys in a directory. It also holds them in memory, to restore a file
// that was removed or emptied.
type keys struct {
	dir     keydir.Dir
	private map[string][]mirrorwire.Key // by tenant

	// due holds the tenants whose files need attention. allDue stands for all tenants.
	due    map[string]bool
	allDue bool

	// missing counts each tenant's files that cannot be written until the cluster sends the key.
	missing map[string]int

	empty   bool // removeAll has succeeded, and nothing was written since
	checked time.Time
}

func newKeys(cfg Config, path string) *keys {
	note := func(format string, args ...any) { cfg.Log.Info(fmt.Sprintf(format, args...)) }
	return &keys{
		dir:     keydir.Dir{Path: path, Group: cfg.KeysGroup, Flag: "--keys-dir", Note: note},
		private: map[string][]mirrorwire.Key{},
		due:     map[string]bool{},
		allDue:  true,
		missing: map[string]int{},
	}
}

// openKeys creates the keys directory, and reads the keys that an earlier process left in it.
func openKeys(cfg Config) (*keys, error) {
	k := newKeys(cfg, cfg.KeysDir)
	data := filepath.Join(cfg.FilesDir, "data")
	if inside, err := filepath.Rel(data, k.dir.Path); err == nil && filepath.IsLocal(inside) {
		return nil, store.Errorf(store.CodeInvalid, "--keys-dir must not be inside %s, which holds the published files", data)
	}
	if err := k.dir.Create(); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "--keys-dir: %v", err)
	}

	entries, err := os.ReadDir(k.dir.Path)
	if err != nil {
		return nil, store.Errorf(store.CodeInvalid, "--keys-dir: %v", err)
	}
	for _, entry := range entries {
		if !entry.Type().IsRegular() || filepath.Ext(entry.Name()) != ".jwk" {
			continue
		}
		// The key is only a candidate: keydir checks it against the published key before writing it.
		var head struct{ KID string }
		jwk, err := os.ReadFile(filepath.Join(k.dir.Path, entry.Name()))
		if err == nil && json.Unmarshal(jwk, &head) == nil {
			tenant, _, _ := strings.Cut(entry.Name(), ".")
			k.private[tenant] = append(k.private[tenant], mirrorwire.Key{KID: head.KID, JWK: jwk})
		}
	}
	return k, nil
}

// receive takes note of the keys in an update, and of the keysets among the changed paths.
func (k *keys) receive(received []mirrorwire.Keys, changed []string) {
	for _, path := range changed {
		if strings.HasPrefix(path, "keys/") {
			k.due[mirrorwire.TenantOf(path)] = true
		}
	}
	for _, r := range received {
		k.forget(r.Tenant)
		k.private[r.Tenant] = r.Active
		k.due[r.Tenant] = true
	}
}

func (k *keys) forget(tenant string) {
	for _, key := range k.private[tenant] {
		clear(key.JWK)
	}
	delete(k.private, tenant)
}

// findDamage reports whether a key file needs to be restored.
func (k *keys) findDamage() bool {
	if time.Since(k.checked) < time.Duration(len(k.private))*checkTimePerTenant {
		return false
	}
	k.checked = time.Now()
	for _, tenant := range k.dir.Damaged() {
		if k.missing[tenant] == 0 || len(k.private[tenant]) > 0 {
			k.due[tenant] = true
		}
	}
	return len(k.due) > 0
}

// prepare removes the key files that image does not allow, and returns those to write.
func (k *keys) prepare(clusterID string, image *store.Image) (keydir.Plan, error) {
	if k.allDue {
		for doc := range image.Scan("keys/") {
			k.due[mirrorwire.TenantOf(doc.Path)] = true
		}
	} else if len(k.due) == 0 {
		return keydir.Plan{}, nil
	}

	state := keydir.State{ClusterID: clusterID, Keys: map[string][]keydir.Key{}, Complete: k.allDue}
	for tenant := range k.due {
		doc := image.Get(store.KeysetPath(tenant))
		if doc == nil {
			k.forget(tenant)
			state.Keys[tenant] = nil
			continue
		}
		set, err := store.Stored[store.Keyset](doc)
		if err != nil {
			return keydir.Plan{}, err
		}
		state.Keys[tenant] = keydir.KeysOf(set)
	}
	return k.dir.Prepare(state)
}

// write carries out a plan from prepare. The tenants whose files fail stay due.
func (k *keys) write(plan keydir.Plan) error {
	for tenant := range k.due {
		delete(k.missing, tenant)
	}
	clear(k.due)
	k.allDue, k.empty = false, false

	var failures []error
	for _, file := range append(plan.Blocked, plan.Missing...) {
		err := file.Err
		if jwk := k.find(file.Key); jwk == nil {
			k.missing[file.Key.Tenant]++
		} else if err == nil {
			err = k.dir.Write(file, jwk)
		}
		if err != nil {
			k.due[file.Key.Tenant] = true
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// find returns the private JWK of a key, or nil.
func (k *keys) find(public keydir.Key) []byte {
	for _, key := range k.private[public.Tenant] {
		if key.KID == public.KID {
			return key.JWK
		}
	}
	return nil
}

// removeAll deletes the cluster's keys from the directory and from memory.
func (k *keys) removeAll(clusterID string) error {
	for tenant := range k.private {
		k.forget(tenant)
	}
	clear(k.due)
	clear(k.missing)
	k.allDue = true
	if clusterID == "" { // no key was ever received
		return nil
	}
	err := k.dir.RemoveAll(clusterID)
	k.empty = err == nil
	return err
}
