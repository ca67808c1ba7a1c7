package applier

import (
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// RekeyPath is the path of the document that tracks cluster key rotation.
const RekeyPath = "system/rekey.json"

// rotateClusterKey applies sys.rekey, which performs one step of a cluster key rotation. The keys
// themselves never enter the log. The leader proposes a step only after the nodes have received
// the keys that the step requires.
func (ex *execution) rotateClusterKey(r mutation.Rekey) error {
	var f mutation.Found
	if !ex.System(ClusterPath, &f) {
		return store.Errorf(store.CodeConflict, "the cluster has not been initialized yet")
	}

	var roll mutation.Rollover
	ex.System(RekeyPath, &roll)
	var err error
	switch r.Step {
	case mutation.RekeyBegin:
		err = ex.beginRekey(&r, &f, &roll)
	case mutation.RekeyKeep:
		err = ex.keepKey(&r, &f, &roll)
	case mutation.RekeySwitch:
		err = ex.switchKey(&r, &f, &roll)
	case mutation.RekeyRetire:
		err = ex.retireKey(&r, &f, &roll)
	}
	if err != nil {
		return err
	}
	if roll.Past == nil {
		roll.Past = []mutation.PastKey{}
	}
	roll.Past = roll.Past[max(0, len(roll.Past)-mutation.MaxPastKeys):]
	if err := ex.PutSystem(ClusterPath, f); err != nil {
		return err
	}
	return ex.PutSystem(RekeyPath, roll)
}

// beginRekey records the new cluster key. It can also replace the new key of an unfinished
// rotation, which is necessary when no remaining node has that key.
func (ex *execution) beginRekey(r *mutation.Rekey, f *mutation.Found, roll *mutation.Rollover) error {
	replacesNextKey := r.Replaces != "" && r.Replaces == roll.Next.ID
	switch {
	case roll.Phase == mutation.RollBegun && replacesNextKey:
		roll.Past = append(roll.Past, mutation.PastKey{
			KeyName:  roll.Next,
			Roll:     roll.Roll,
			By:       r.Key.ID,
			Replaced: true,
			At:       ex.Time,
		})
	case roll.Phase != "" || r.Replaces != "":
		return rolloverConflict(roll)
	}

	isCurrent := r.Key.ID == f.KeyID || r.Key.Check == f.KeyCheck
	alreadyUsed := isCurrent || roll.Knows(r.Key.Check)
	if r.Key.ID == "" || alreadyUsed {
		return store.Errorf(store.CodeConflict,
			"cluster key %s has already been used by this cluster and cannot be reused", r.Key.ID)
	}
	if f.RequestKey == nil {
		if r.RequestKey == nil || r.RequestKey.KeyID != f.KeyID {
			return store.Errorf(store.CodeInternal,
				"cannot rotate the cluster key: the command lacks the request key encrypted with cluster key %s",
				f.KeyID)
		}
		f.RequestKey = r.RequestKey
	}
	*roll = mutation.Rollover{
		Phase: mutation.RollBegun,
		Roll:  r.Roll,
		Next:  r.Key,
		Since: ex.Time,
		Actor: ex.Actor,
		Past:  roll.Past,
	}
	return nil
}

// keepKey records an older cluster key that is still needed for decryption. It is used when a
// cluster is initialized with two keys.
func (ex *execution) keepKey(r *mutation.Rekey, f *mutation.Found, roll *mutation.Rollover) error {
	everRotated := roll.Phase != "" || len(roll.Past) > 0
	if everRotated || r.Key.ID == f.KeyID {
		return rolloverConflict(roll)
	}
	*roll = mutation.Rollover{Phase: mutation.RollSwitched, Roll: r.Roll, Old: r.Key, Since: ex.Time, Actor: ex.Actor}
	return nil
}

// switchKey starts using the new cluster key for encryption.
func (ex *execution) switchKey(r *mutation.Rekey, f *mutation.Found, roll *mutation.Rollover) error {
	if !isInPhase(roll, r.Roll, mutation.RollBegun) || roll.Next != r.Key {
		return rolloverConflict(roll)
	}
	roll.Phase = mutation.RollSwitched
	roll.Old = mutation.KeyName{ID: f.KeyID, Check: f.KeyCheck}
	roll.Next = mutation.KeyName{}
	f.KeyID = r.Key.ID
	f.KeyCheck = r.Key.Check
	return nil
}

// retireKey completes the rotation. It fails if any value is still encrypted with the old key.
func (ex *execution) retireKey(r *mutation.Rekey, f *mutation.Found, roll *mutation.Rollover) error {
	if !isInPhase(roll, r.Roll, mutation.RollSwitched) || roll.Old != r.Key {
		return rolloverConflict(roll)
	}
	if path := findSealedUnder(ex.Tx, roll.Old.ID); path != "" {
		return store.Errorf(store.CodeRefused,
			"%s contains a value encrypted with cluster key %s, so the key cannot be retired yet", path, roll.Old.ID).
			WithHint("see: cpctl cluster rekey")
	}

	past := mutation.PastKey{KeyName: roll.Old, Roll: roll.Roll, By: f.KeyID, Values: roll.Values, At: ex.Time}
	*roll = mutation.Rollover{Past: append(roll.Past, past)}
	return nil
}

// isInPhase reports whether the rotation in progress has the given ID and phase.
func isInPhase(roll *mutation.Rollover, id, phase string) bool {
	return roll.Roll == id && roll.Phase == phase
}

// rolloverConflict returns the error for a rotation step that does not match the current phase.
func rolloverConflict(roll *mutation.Rollover) error {
	if roll.Phase == "" {
		return store.Errorf(store.CodeConflict, "no cluster key rotation is in progress; it may have already finished")
	}
	return store.Errorf(store.CodeConflict, "another cluster key rotation is in progress, started at %s by %s (%s)",
		roll.Since, roll.Actor, roll.Phase).
		WithHint("continue with: cpctl cluster rekey")
}

// findSealedUnder returns the path of a document that contains a value encrypted with the given
// cluster key, or "" if there is none.
func findSealedUnder(tx *store.Tx, keyID string) string {
	for _, prefix := range []string{"keys/", "tenants/", store.SystemPrefix} {
		for d := range tx.Scan(prefix) {
			if store.SealedUnder(d.Path, d.Bytes, keyID) {
				return d.Path
			}
		}
	}

	for s := range tx.StagedDocs() {
		if s.Doc != nil && store.SealedUnder(s.Path, s.Doc.Bytes, keyID) {
			return s.Path + " (in an unfinished restore)"
		}
	}

	return ""
}

// unknownSealKey looks for a value in doc that is encrypted with a cluster key that is no longer in
// use. It returns the ID of that key, or "" if there is no such value. The check keeps a command
// that was prepared before a step of a key rotation from reintroducing the old key. It is skipped
// if the cluster key has never been rotated, because then only one key exists.
func (ex *execution) unknownSealKey(path string, doc []byte) (keyID string) {
	sealed := store.SealedIn(path, doc)
	if len(sealed) == 0 {
		return ""
	}

	var roll mutation.Rollover
	var f mutation.Found
	if !ex.System(RekeyPath, &roll) || !ex.System(ClusterPath, &f) {
		return ""
	}

	for _, s := range sealed {
		awaitsRetirement := roll.Phase == mutation.RollSwitched && s.KeyID == roll.Old.ID
		if s.KeyID != f.KeyID && !awaitsRetirement {
			return s.KeyID
		}
	}

	return ""
}
