package restore

import (
	"context"
	"iter"
	"runtime"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// These are the number of keys in a generated keyset and its approximate size, including the JWKS.
const (
	keysInNewKeyset = 2
	newKeysetBytes  = 8 << 10
)

// keptKeys builds the target state of a restore with --without-keys: the archive's tenants, clients
// and scopes, combined with the live keysets and the live secrets in settings. A tenant that has
// keys in the archive but does not exist in the cluster gets a new keyset, as on its first rotation.
type keptKeys struct {
	restorer *Restorer
	actor    string
	target   *store.Tx
	missing  []string // owners whose keysets have to be generated
	lost     []string // secrets in settings that this cluster does not have
}

// keepKeys replaces the keysets in an archived state with the cluster's current keysets.
func (r *Restorer) keepKeys(archive, live *store.Image, actor string) (*keptKeys, error) {
	k := &keptKeys{restorer: r, actor: actor, target: archive.Begin()}

	// 1. Remove the archive's keysets.
	var owners []string
	for owner := range keysets(archive) {
		owners = append(owners, owner)
	}
	for _, owner := range owners {
		if err := k.target.Keys(owner).Delete(owner); err != nil {
			return nil, err
		}
	}

	// 2. Add the live keysets.
	for owner, doc := range keysets(live) {
		if !k.hasOwner(owner) {
			continue
		}
		if err := k.target.Keys(owner).Upsert(doc); err != nil {
			return nil, err
		}
	}

	// 3. Use the live secrets in settings too.
	if err := k.keepSecrets(archive, live); err != nil {
		return nil, err
	}

	// 4. Record the owners that need a new keyset.
	for _, owner := range owners {
		stays := owner != store.GlobalOwner && live.Get(store.TenantPath(owner)) != nil
		if !stays && k.target.Get(store.KeysetPath(owner)) == nil {
			k.missing = append(k.missing, owner)
		}
	}

	return k, nil
}

// keepSecrets replaces the secrets in the archive's settings with the live ones.
func (k *keptKeys) keepSecrets(archive, live *store.Image) error {
	for doc := range archive.Scan("tenants/") {
		if len(store.SettingSecrets(doc.Bytes)) == 0 {
			continue
		}
		ref, err := store.ParsePath(doc.Path)
		if err != nil {
			return err
		}

		var ours []store.SettingSecret
		if now := live.Get(doc.Path); now != nil {
			ours = store.SettingSecrets(now.Bytes)
		}
		b, err := store.ReplaceSettingSecrets(doc.Bytes, func(s store.SettingSecret) *store.Sealed {
			i := slices.IndexFunc(ours, func(o store.SettingSecret) bool { return slices.Equal(o.Path, s.Path) })
			if i < 0 {
				k.lost = append(k.lost, ref.String()+" "+s.Name())
				return nil
			}
			return &ours[i].Value
		})
		if err != nil {
			return err
		}

		next, err := store.NewDoc(doc.Path, b)
		if err != nil {
			return err
		}
		in := k.target.Tenants()
		if ref.Kind == kinds.Client {
			in = k.target.Clients(ref.Tenant)
		}
		if err := in.Upsert(next); err != nil {
			return err
		}
	}
	return nil
}

// keysets returns the keysets of a state with their owners.
func keysets(img *store.Image) iter.Seq2[string, *store.Doc] {
	return func(yield func(string, *store.Doc) bool) {
		for doc := range img.Scan("keys/") {
			ref, err := store.ParsePath(doc.Path)
			if err == nil && ref.Kind == kinds.Keyset && !yield(ref.Tenant, doc) {
				return
			}
		}
	}
}

// hasOwner reports whether a keyset's owner exists after the restore.
func (k *keptKeys) hasOwner(owner string) bool {
	return owner == store.GlobalOwner || k.target.Get(store.TenantPath(owner)) != nil
}

// image returns the current target state.
func (k *keptKeys) image() *store.Image {
	img, _ := k.target.Freeze(0, 0)
	return img
}

// algorithmWarnings names the owners whose new keys get another algorithm than their active key in the archive has.
func (k *keptKeys) algorithmWarnings(archive *store.Image) (warnings []string) {
	for _, owner := range k.missing {
		archived, err := store.Stored[store.Keyset](archive.Get(store.KeysetPath(owner)))
		if err != nil {
			continue // the restore does not need this keyset
		}
		policy := prepare.KeyPolicy(k.target.Get(store.TenantPath(owner)))
		if change := prepare.DescribeReplacedKeyset(archived, policy); change != "" {
			warnings = append(warnings, store.Ref{Kind: kinds.Keyset, Tenant: owner}.String()+": "+change)
		}
	}
	return warnings
}

// generate creates the missing keysets. An RSA key takes about 100 ms, so generate uses half of the
// processors and leaves the rest for serving requests.
func (k *keptKeys) generate(ctx context.Context, live *store.Image, revision uint64) error {
	sealingKey, err := k.restorer.Keys.SealingKey(live)
	if err != nil {
		return err
	}

	// 1. Generate the keysets in parallel.
	docs := make([]*store.Doc, len(k.missing))
	errs := make([]error, len(k.missing))
	free := make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))
	var working parallel.Group
	for i, owner := range k.missing {
		policy := prepare.KeyPolicy(k.target.Get(store.TenantPath(owner)))
		free <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		working.Go(func() {
			defer func() { <-free }()
			docs[i], errs[i] = k.newKeyset(owner, policy.Alg, sealingKey, revision)
		})
	}

	working.Wait()
	if ctx.Err() != nil {
		return propose.TimedOut("timed out while generating new signing keys", "increase --timeout, up to 1h")
	}

	// 2. Add them to the target state.
	for i, doc := range docs {
		if errs[i] != nil {
			return errs[i]
		}
		if err := k.target.Keys(k.missing[i]).Upsert(doc); err != nil {
			return err
		}
	}

	return nil
}

// newKeyset generates a keyset document. Like an archived document, it carries its own revisions,
// which the applier does not change.
func (k *keptKeys) newKeyset(owner, alg string, sealingKey pki.ClusterKey, revision uint64) (*store.Doc, error) {
	keyset, err := prepare.NewKeyset(owner, alg, sealingKey, k.actor, k.restorer.Node.Now())
	if err != nil {
		return nil, err
	}
	keyset.CreateRevision = revision
	keyset.Revision = revision
	return store.NewDoc(store.KeysetPath(owner), store.Encode(keyset))
}

// adoptChange copies a keyset change made during the restore, such as a rotation, into the target
// state, and reports whether it did. It does nothing if k is nil.
func (k *keptKeys) adoptChange(path string, live *store.Image) (bool, error) {
	if k == nil || !strings.HasPrefix(path, "keys/") {
		return false, nil
	}

	ref, err := store.ParsePath(path)
	if err != nil {
		return false, err
	}

	now := live.Get(path)
	if now == nil || !k.hasOwner(ref.Tenant) {
		// Either the keyset was deleted in the meantime, or its tenant will not exist after the
		// restore. The target state needs no update in either case.
		return false, nil
	}
	return true, k.target.Load(path, now.Bytes)
}
