package prepare

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkOwnerKept rejects a request that tries to set the field "applied", which only an apply does. If the field were
// ignored, an admin who wants to lock a team out would see a success. stored is the current document, or nil.
func (r *PendingRequest) checkOwnerKept(ref store.Ref, stored []byte) error {
	isApplied := func(e store.Element) bool { return strings.HasPrefix(e.Path+".", "applied.") }
	elements := slices.Concat(r.Request.Set, r.Request.Add, r.Request.Remove)
	if !slices.ContainsFunc(elements, isApplied) && !asksForOtherOwner(r.patch(), stored) {
		return nil
	}
	return store.Errorf(store.CodeInvalid, "%s: only an apply can change the field \"applied\"", ref).
		WithHint("to change the owner, apply the object's manifest as the new owner, with " + errtext.TakeOverFlag)
}

// asksForOtherOwner reports whether an update's patch deliberately names another owner. The output of a command is
// valid input, so a copy of an earlier version or of another object may have any owner.
func asksForOtherOwner(patch, stored []byte) bool {
	if stored == nil || !bytes.Contains(patch, []byte(`"applied"`)) {
		return false
	}
	var wanted, current struct {
		UID      string          `json:"uid"`
		Revision uint64          `json:"revision"`
		Applied  store.Ownership `json:"applied"`
	}
	_ = json.Unmarshal(patch, &wanted) // invalid input is reported later
	_ = json.Unmarshal(stored, &current)
	if wanted.Applied.Owner == "" || wanted.Applied.Owner == current.Applied.Owner {
		return false
	}

	isHandwritten := wanted.Applied.Fields == nil
	isEditedCopy := wanted.UID == current.UID && wanted.Revision == current.Revision
	return isHandwritten || isEditedCopy
}
