package clusterkeys

import (
	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// waysWithoutTheKey are the two ways to use an archive whose signing keys this cluster
// cannot open.
const waysWithoutTheKey = "with a copy of that cluster.key, as a new cluster:\n" +
	"  cpctl restore FILE --offline --data-dir EMPTY-DIR --cluster-key-file COPY\n" +
	"without it, here: tenants, clients and scopes, and the signing keys that this cluster has:\n" +
	"  cpctl restore FILE " + errtext.WithoutKeysFlag

// CheckArchive returns an error unless the signing keys and secrets of an archive open with
// a cluster key that this cluster has now. If they did not, no token could be signed after a
// restore.
func (k *Keys) CheckArchive(archive *store.Image) error {
	live := k.node.Image()
	ring := k.Ring()
	usable := map[string]bool{}
	for i, name := range records.ClusterKeys(live) {
		_, has := ring.Key(name.ID, name.Check)
		seals := i == 0
		usable[name.ID] = has && (seals || records.Rollover(live).Phase == mutation.RollSwitched) // the next key has sealed nothing yet
	}

	return records.CheckSealed(archive, ring, func(keyID string) error {
		if usable[keyID] {
			return nil
		}
		return k.explainForeign(live, keyID)
	})
}

// Authenticate checks the origin of an archive with the cluster keys that are in use. A retired
// key proves nothing, even if it is still in cluster.key: it may have been retired because it
// leaked.
func (k *Keys) Authenticate(proof snapshot.Proof) snapshot.Authenticity {
	var current []pki.ClusterKey
	for _, name := range records.ClusterKeys(k.node.Image()) {
		if key, ok := k.Ring().Key(name.ID, name.Check); ok {
			current = append(current, key)
		}
	}
	return snapshot.Check(proof, current)
}

// explainForeign says which cluster.key an archive needs that this cluster cannot open.
func (k *Keys) explainForeign(live *store.Image, keyID string) error {
	if k.Missing(live) {
		return propose.NotProposed("node " + k.node.Name() + " does not have the cluster key that seals now")
	}

	for _, past := range records.Rollover(live).Past {
		if past.ID == keyID {
			return store.Errorf(store.CodeIntegrity, "the archive is sealed under the cluster key %s, which this cluster retired at %s; it has %s now", keyID, past.At, k.Ring().IDs()).
				WithHint("the old cluster.key, of id %s, is needed; nothing was changed\n%s", keyID, waysWithoutTheKey)
		}
	}

	return store.Errorf(store.CodeIntegrity, "the archive is sealed under the cluster key %s, which is not this cluster's (%s)", keyID, k.Ring().IDs()).
		WithHint("the archive is of another cluster, and needs the cluster.key of that one; nothing was changed\n%s", waysWithoutTheKey)
}
