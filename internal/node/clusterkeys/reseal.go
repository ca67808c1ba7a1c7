package clusterkeys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/state/lookalike"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// resealBytes limits the encoded size of a batch of re-encrypted values.
const resealBytes = mutation.MaxCommand / 3 * 2

// resealOrRetire re-encrypts the values that use the old cluster key, or retires the key if there
// are no such values. If the step cannot proceed yet, the result waiting describes why.
func (c *Call) resealOrRetire(ctx context.Context, img *store.Image, state *mutation.Rollover) (waiting []string, err error) {
	k := c.Keys
	sealingKey, err := k.SealingKey(img)
	if err != nil {
		return nil, err
	}
	if _, ok := k.Ring().Key(state.Old.ID, state.Old.Check); !ok {
		return []string{k.node.Name() + " does not have the old key yet"}, nil
	}

	limit := resealBytes
	for found := false; ; found = true {
		batch, err := k.Reseal(img, state, sealingKey, limit)
		if err != nil {
			return nil, err
		}
		if len(batch.Docs) == 0 && found {
			return nil, nil // the next step checks again
		}
		if len(batch.Docs) == 0 {
			return c.retire(ctx, img, state)
		}

		outcome := c.ProposeResealed(ctx, batch)
		switch {
		case outcome.Err != nil:
			return nil, outcome.Err
		case outcome.Result.Stale: // a document changed concurrently; a smaller batch makes that less likely
			limit = max(limit/2, 1)
		case outcome.Result.Refusal != nil:
			return nil, outcome.Result.Refusal
		default:
			c.index = max(c.index, outcome.Index)
			limit = min(limit*2, resealBytes)
		}

		if c.late() || ctx.Err() != nil {
			return nil, nil
		}
		img = k.node.Image()
	}
}

// retire finishes the rotation once no value uses the old key. The nodes then delete that key.
func (c *Call) retire(ctx context.Context, img *store.Image, state *mutation.Rollover) (waiting []string, err error) {
	if img.OpenStage() != nil {
		return []string{"a restore is in progress"}, nil
	}

	keyID, relabeled := clusterinfo.ClusterInfo(img).KeyID, false
	namesAnotherKey := func(l lookalike.Field) bool { return l.Value.KeyID != keyID }
	for doc := range img.Scan("tenants/") {
		if !slices.ContainsFunc(lookalike.Find(doc.Path, doc.Bytes), namesAnotherKey) {
			continue
		}
		if err := c.relabelLookalikes(ctx, doc, keyID); err != nil || c.late() {
			return nil, err
		}
		relabeled = true
	}
	if relabeled {
		return nil, nil // the next step checks again
	}

	// Reseal and the applier look only at the fields that are known to hold encrypted values. As a
	// safeguard, search the whole state for the old key.
	if slices.Contains(snapshot.SealKeyIDs(img), state.Old.ID) {
		return nil, store.Errorf(store.CodeInternal, "this version cannot re-encrypt a value that is encrypted with cluster key %s", state.Old.ID)
	}

	err = c.Step(ctx, mutation.Rekey{Step: mutation.RekeyRetire, Roll: state.Roll, Key: state.Old})
	if errors.Is(err, store.ErrRefused) { // a delayed command stored a value encrypted with the old key; the next step re-encrypts that value
		return nil, nil
	}
	if err == nil {
		c.Keys.log.Info("retired the old cluster key", "key", state.Old.ID, "values", state.Values)
	}
	return nil, err
}

// relabelLookalikes makes the lookalikes of encrypted values in a tenant or client name the new cluster key. They
// cannot be re-encrypted, but the applier of every version takes them for real. It refuses to retire a key that one
// names, and after a rotation, to update or restore a document that names an unknown key.
//
// Nothing else changes, not even updated_by, on which the scopes of a self-registered client depend.
func (c *Call) relabelLookalikes(ctx context.Context, doc *store.Doc, keyID string) error {
	ref, err := store.ParsePath(doc.Path)
	if err != nil {
		return err
	}
	payload, err := lookalike.Relabel(doc.Bytes, keyID)
	if err != nil {
		return err
	}
	m := mutation.Mutation{Kind: mutation.TenantUpdate, Tenant: ref.Tenant, Base: doc.Revision, Payload: payload}
	if ref.Kind == kinds.Client {
		m.Kind, m.Name = mutation.ClientUpdate, ref.Name
	}

	outcome := c.Keys.options.ProposeChange(ctx, func(now store.Time) (*mutation.Command, error) {
		newest := c.Keys.node.Image()
		if newest.Get(doc.Path) != doc { // a restore can repeat the revision
			return nil, store.Errorf(store.CodeConflict, "%s has changed", ref)
		}
		return &mutation.Command{
			Op:        string(mutation.SysRewrap),
			Actor:     core.System, // so that it does not count as a change by hand
			Time:      now,
			Level:     prepare.Level(newest),
			Mutations: []mutation.Mutation{m},
		}, nil
	})
	switch {
	case outcome.Err != nil:
		return outcome.Err
	case outcome.Result.Refusal != nil:
		return fmt.Errorf("%s has a value that only looks encrypted; see cpctl lint: %w", ref, outcome.Result.Refusal)
	}
	c.index = max(c.index, outcome.Index)
	c.Keys.log.Warn("changed the key_id of a value that only looks encrypted; to find and remove it, run cpctl lint", "object", ref.String())
	return nil
}

// ProposeResealed proposes a batch of re-encrypted values. It waits while a restore commits.
func (c *Call) ProposeResealed(ctx context.Context, batch *mutation.Rewrap) propose.Outcome {
	change, err := clusterinfo.NewSystemMutation(mutation.SysRewrap, batch)
	if err != nil {
		return propose.Outcome{Err: err}
	}
	return c.Keys.options.ProposeChange(ctx, func(now store.Time) (*mutation.Command, error) {
		return &mutation.Command{
			Op:        string(mutation.SysRewrap),
			Actor:     c.Actor,
			Time:      now,
			Level:     prepare.Level(c.Keys.node.Image()),
			Mutations: []mutation.Mutation{change},
		}, nil
	})
}

// Reseal re-encrypts values that use the old key, and returns a batch of up to about limit bytes.
func (k *Keys) Reseal(img *store.Image, state *mutation.Rollover, sealingKey pki.ClusterKey, limit int) (*mutation.Rewrap, error) {
	batch := &mutation.Rewrap{Roll: state.Roll}
	size := 0
	for _, prefix := range []string{store.SystemPrefix, "keys/", "tenants/"} {
		for doc := range img.Scan(prefix) {
			if !store.SealedUnder(doc.Path, doc.Bytes, state.Old.ID) {
				continue
			}

			resealed, cost, err := k.resealDoc(img, doc, state.Old.ID, sealingKey)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", doc.Path, err)
			}
			if len(resealed.Values) == 0 { // it has only lookalikes
				continue
			}
			if len(batch.Docs) > 0 && size+cost > limit {
				return batch, nil
			}

			batch.Docs = append(batch.Docs, resealed)
			size += cost
		}
	}

	return batch, nil
}

// resealDoc re-encrypts one document's values that use the old key. cost estimates their size in a
// command.
func (k *Keys) resealDoc(img *store.Image, doc *store.Doc, oldKey string, sealingKey pki.ClusterKey) (out mutation.RewrapDoc, cost int, err error) {
	out = mutation.RewrapDoc{Path: doc.Path, Base: doc.Sum.String()}
	cost = len(doc.Path) + 200
	lookalikes := lookalike.Find(doc.Path, doc.Bytes)
	for _, value := range store.SealedIn(doc.Path, doc.Bytes) {
		isLookalike := slices.ContainsFunc(lookalikes, func(l lookalike.Field) bool { return l.Value == value })
		if value.KeyID != oldKey || isLookalike {
			continue
		}

		fresh, err := k.resealValue(img, doc, value, sealingKey)
		if err != nil {
			return out, 0, err
		}

		out.Values = append(out.Values, mutation.RewrapValue{From: value.Nonce, Now: fresh})
		cost += len(fresh.Ciphertext) + 200
	}

	return out, cost, nil
}

// resealValue re-encrypts one value with the label for its location in doc.
func (k *Keys) resealValue(img *store.Image, doc *store.Doc, value store.Sealed, sealingKey pki.ClusterKey) (fresh store.Sealed, err error) {
	// 1. The cluster's own secrets. Try each label, since only the right one decrypts the value.
	if strings.HasPrefix(doc.Path, store.SystemPrefix) {
		clusterID := clusterinfo.ClusterInfo(img).ClusterID
		for _, label := range []string{clusterinfo.AuthorityLabel, clusterinfo.RequestKeyLabel} {
			fresh, err = k.reseal(value, sealingKey, label, clusterID)
			if err == nil {
				return fresh, nil
			}
		}
		return store.Sealed{}, err
	}

	// 2. Secrets in settings.
	ref, err := store.ParsePath(doc.Path)
	if err != nil {
		return store.Sealed{}, err
	}
	for _, secret := range store.SettingSecrets(doc.Bytes) {
		if secret.Value == value {
			return k.reseal(value, sealingKey, prepare.SettingLabel(ref, secret.Path)...)
		}
	}
	if ref.Kind != kinds.Keyset {
		return store.Sealed{}, store.Errorf(store.CodeInternal, "an encrypted value does not belong to any setting")
	}

	// 3. Signing keys.
	keyset, err := store.Stored[store.Keyset](doc)
	if err != nil {
		return store.Sealed{}, err
	}
	for _, key := range slices.Concat(keyset.Keys, keyset.More) {
		if key.PrivateKey != nil && *key.PrivateKey == value {
			return k.reseal(value, sealingKey, prepare.SigningKeyLabel(keyset.Tenant, key.KID, key.Alg)...)
		}
	}

	return store.Sealed{}, store.Errorf(store.CodeInternal, "an encrypted value does not belong to any signing key")
}

// reseal decrypts a value and encrypts it with sealingKey and the same label.
func (k *Keys) reseal(value store.Sealed, sealingKey pki.ClusterKey, label ...string) (store.Sealed, error) {
	plain, err := k.Ring().Open(value, label...)
	if err != nil {
		return store.Sealed{}, err
	}
	defer clear(plain)
	return sealingKey.Seal(plain, label...)
}
