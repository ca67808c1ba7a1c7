package applier

import (
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// rotateKey applies key.rotate, which replaces a keyset with a new version computed by the leader.
// The new version may rotate keys, revoke keys, or remove keys that have finished retiring.
func (ex *execution) rotateKey(m *mutation.Mutation) error {
	if err := store.CheckKeysetOwner(m.Tenant); err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}
	if m.Tenant != store.GlobalOwner {
		if _, _, err := ex.tenant(m.Tenant); err != nil {
			return err
		}
	}
	old, err := ex.Keys(m.Tenant).Get(m.Tenant)
	before := new(store.Keyset)
	if err == nil {
		if err := checkRevision(m.Ref(), old, m); err != nil {
			return err
		}
		before, err = store.Stored[store.Keyset](old)
		if err != nil {
			return err
		}
	} else if m.Base != 0 {
		return errStale // the keyset that the leader started from has been deleted
	}

	d, err := ex.decodePayload(m.Ref(), m, old)
	if err != nil {
		return err
	}

	after, err := store.Stored[store.Keyset](d)
	if err != nil {
		return err
	}
	if after.Tenant != m.Tenant {
		return store.Errorf(store.CodeInternal, "the keyset payload for tenant %q belongs to a different tenant",
			m.Tenant)
	}
	if err := store.CheckKeyset(after); err != nil {
		return err
	}
	if err := ex.checkTransition(before, after); err != nil {
		return err
	}

	ex.recordChange(m.Ref())
	return ex.Keys(m.Tenant).Upsert(d)
}

// checkTransition validates each signing key's change of state. A key goes through the states
// "next", "active" and "retiring" and is then removed; it can be revoked at any point. A key must
// never return to an earlier state, or be removed while tokens that it signed may still need to be
// verified.
func (ex *execution) checkTransition(before, after *store.Keyset) error {
	remaining := map[string]*store.Key{}
	for _, k := range after.All() {
		remaining[k.KID] = k
	}

	for _, was := range before.All() {
		is, kept := remaining[was.KID]
		if !kept && ex.mayRemoveKey(was) {
			continue
		}
		if !kept {
			return store.Errorf(store.CodeRefused,
				"key %s of tenant %q is %s and cannot be removed: tokens signed with it may still be in use",
				was.KID, after.Tenant, was.State)
		}
		stillRetiring := was.State == store.KeyRetiring && is.State == store.KeyRetiring
		if stillRetiring && is.VerifyUntil < was.VerifyUntil {
			return store.Errorf(store.CodeRefused,
				"key %s of tenant %q must stay published until %s: tokens signed with it may still be in use",
				was.KID, after.Tenant, was.VerifyUntil)
		}
		if stateRank(is.State) < stateRank(was.State) {
			return store.Errorf(store.CodeRefused, "key %s of tenant %q is in state %s and cannot return to state %s",
				was.KID, after.Tenant, was.State, is.State)
		}
	}

	return nil
}

// mayRemoveKey reports whether no valid token can have been signed with k.
func (ex *execution) mayRemoveKey(k *store.Key) bool {
	switch k.State {
	case store.KeyRevoked: // only the most recently revoked keys are kept
		return true
	case store.KeyNext: // the key has never signed a token
		return true
	case store.KeyRetiring:
		return k.VerifyUntil <= ex.Time
	}
	return false
}

// stateRank returns the position of a state in a signing key's life cycle.
func stateRank(state string) int {
	switch state {
	case store.KeyNext:
		return 0
	case store.KeyActive:
		return 1
	case store.KeyRetiring:
		return 2
	}

	return 3
}
