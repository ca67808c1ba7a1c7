package clusterkeys

import (
	"context"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	watchEvery = 250 * time.Millisecond // interval for comparing this node's cluster keys with those listed in the state
	askEvery   = time.Second            // pause before members are asked again for a key
	warnEvery  = 10 * time.Second       // interval between warnings about a missing key
)

// Watch keeps this node's cluster keys in sync with the state until ctx is done.
func (k *Keys) Watch(ctx context.Context) {
	var seen *store.Doc // the rotation record that the keys were last synced with
	var failed time.Time
	for range loop.Every(ctx, watchEvery) {
		if !k.options.Settled() {
			continue
		}
		img := k.node.Image()
		record := img.Get(applier.RekeyPath)
		upToDate := record == seen && !k.Missing(img)
		if upToDate || time.Since(failed) < askEvery {
			continue
		}

		if err := k.Check(img); err != nil {
			k.node.Fail(err)
			return
		}
		done, err := k.Update(img)
		if err != nil {
			failed = time.Now()
			k.log.Error("cannot write cluster.key; the cluster key rotation is waiting for this node", "error", err)
		}
		if done {
			seen = record
		}
	}
}

// Update syncs this node's cluster keys with img and reports whether they now match. It deletes a key only if the key is retired, or if
// the keyring, which holds two keys, needs room for another. It deletes none until the node has the
// active key.
func (k *Keys) Update(img *store.Image) (done bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()

	// 1. Keep or fetch the keys that the state lists.
	had := k.Ring()
	var keep []pki.ClusterKey
	done = true
	for i, want := range clusterinfo.ClusterKeys(img) {
		seals := i == 0
		key, ok := had.Key(want.ID, want.Check)
		if !ok {
			key, ok = k.fetchLocked(want, seals)
		}
		if ok {
			keep = append(keep, key)
			continue
		}

		done = false
		if seals {
			// This node lacks the active key. Keep its old keys, which show that it belongs to the
			// cluster.
			keep = append(keep, had.Keys()...)
		}
	}

	if len(keep) == 0 {
		return true, nil // the cluster is not initialized yet
	}

	// 2. Keep any key that may still become the new key of a rotation.
	for _, key := range had.Keys() {
		if k.maybeNextLocked(img, key) {
			keep = append(keep, key)
			done = false
		}
	}

	// 3. Save the keys, unless that would delete one too early.
	ring := pki.NewKeyring(keep[0], keep[1:]...)
	if ring == had {
		return done, nil
	}
	if losesKey(had, ring) {
		may, err := k.mayDeleteKey(img)
		if !may {
			return false, err
		}
	}
	if err := k.saveLocked(ring); err != nil {
		return false, err
	}

	k.log.Info("updated this node's cluster keys", "now", ring.IDs(), "before", had.IDs())
	return done, nil
}

// losesKey reports whether replacing the old keyring (had) with the new one (next) would drop a
// key.
func losesKey(had, next pki.Keyring) bool {
	return slices.ContainsFunc(had.Keys(), func(key pki.ClusterKey) bool {
		_, kept := next.Key(key.ID(), key.Check())
		return !kept
	})
}

// mayDeleteKey reports whether a cluster key that img no longer needs can be deleted. The published
// files must be up to date with img, because an authorization server may use the key to decrypt
// values in older files. img must also be durable, because otherwise a power failure could restore
// an older state that needs the key.
func (k *Keys) mayDeleteKey(img *store.Image) (bool, error) {
	if !k.options.Settled() {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), askEvery)
	defer cancel()
	return k.options.OnDisk(ctx, img.Index)
}

// maybeNextLocked reports whether a cluster key that img does not list may still become the new key
// of a rotation. That is possible if this node generated the key, or has not yet applied the entry
// that begins the rotation. Once the node has applied an entry from the current leader, it has all
// earlier entries, so a key that is still unlisted was never committed.
func (k *Keys) maybeNextLocked(img *store.Image, key pki.ClusterKey) bool {
	check := key.Check()
	behind := img.Term != k.options.Term() || !k.options.Settled()
	return !knows(img, check) && (check == k.made || behind)
}
