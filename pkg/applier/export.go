package applier

import (
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// recordExport applies sys.export, which records that a private signing key is about to be
// exported. It checks that the key exists and has a private part, so that the check and the record
// refer to the same state. The key's name is added to the result.
func (ex *execution) recordExport(e mutation.Export) error {
	if err := store.CheckKeysetOwner(e.Tenant); err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}
	if e.Tenant != store.GlobalOwner {
		if _, _, err := ex.tenant(e.Tenant); err != nil {
			return err
		}
	}
	d, err := ex.Keys(e.Tenant).Get(e.Tenant)
	if err != nil {
		return err
	}

	ks, err := store.Stored[store.Keyset](d)
	if err != nil {
		return err
	}

	k, err := Exportable(ks, e.KID)
	if err != nil {
		return err
	}

	var all mutation.Exports
	ex.System(ExportsPath(e.Tenant), &all)
	all.Total++
	all.Last = append(all.Last, mutation.Exported{KID: k.KID, Actor: ex.Actor, Node: e.Node, At: ex.Time})
	all.Last = all.Last[max(0, len(all.Last)-mutation.MaxExports):]
	ex.names = append(ex.names, store.Ref{Kind: kinds.Key, Tenant: e.Tenant, Name: k.KID}.String())
	return ex.PutSystem(ExportsPath(e.Tenant), all)
}

// Exportable returns the signing key with the given key ID, or the active key if kid is empty. It
// returns an error if the key does not exist or no longer has a private part.
func Exportable(ks *store.Keyset, kid string) (*store.Key, error) {
	for _, k := range ks.All() { // keys of the default algorithm come first
		matches := k.KID == kid
		if kid == "" {
			matches = k.State == store.KeyActive
		}
		if !matches {
			continue
		}
		if k.PrivateKey == nil {
			return nil, store.Errorf(store.CodeRefused,
				"key %q of tenant %q is %s and its private key has been deleted", k.KID, ks.Tenant, k.State).
				WithHint("omit --kid to export the active key")
		}
		return k, nil
	}

	return nil, store.NotFound(store.Ref{Kind: kinds.Key, Tenant: ks.Tenant, Name: kid}).
		WithHint("see: %s", getCommand(store.Ref{Kind: kinds.Keyset, Tenant: ks.Tenant}))
}
