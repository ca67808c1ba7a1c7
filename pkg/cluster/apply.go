package cluster

import (
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// ApplyRequest asks the leader to bring the state to what manifests want. The manifests,
// a plan.Wanted on each line, follow it on the same stream. All of them take effect at one
// revision, or none does.
type ApplyRequest struct {
	RequestID string `json:"request_id"`
	AgeUS     int64  `json:"age_us,omitempty"`  // microseconds since the caller first made the request
	NoTime    bool   `json:"no_time,omitempty"` // the time of the request cannot be read from its id
	Again     bool   `json:"again,omitempty"`   // an earlier attempt may still be on its way
	DryRun    bool   `json:"dry_run,omitempty"` // change nothing, only answer with the difference

	// HashSecrets, together with DryRun, has the leader hash the secrets that are new, and remember
	// the hashes for the apply that follows.
	HashSecrets bool `json:"hash_secrets,omitempty"`

	// Check, together with DryRun, makes every check of an apply. The answer has the refusals
	// (Applied.Refused) and the difference. For a reader, rights are not checked.
	Check bool `json:"check,omitempty"`

	// Restore says that the documents come from an archive. The answer then tells where the
	// state is as it was before.
	Restore bool `json:"restore,omitempty"`

	// Undo is the revision of a change that is taken back. The manifests are merge patches then, and have no
	// owner: earlier versions refuse that. 0: there is none.
	Undo uint64 `json:"undo,omitempty"`

	plan.Options

	// MaxDeletes is how many objects may be deleted at most, what a tenant takes with it
	// included. Negative: any number.
	MaxDeletes int `json:"max_deletes"`

	// Fingerprint is that of the difference which the caller has seen. If it would be
	// another one by now, nothing is changed. "": any. With one, the answer has the objects
	// without their fields.
	Fingerprint string `json:"fingerprint,omitempty"`

	// Planned, if it is set, is called with the changes as soon as they are known. The leader may
	// carry out another plan in the end, if one of the objects changes in between.
	Planned func([]plan.Object) `json:"-"`
}

// Applied is the leader's answer to an ApplyRequest: what it did, or would do.
type Applied struct {
	Created   int `json:"created"`
	Updated   int `json:"updated"`
	Deleted   int `json:"deleted"`
	Adopted   int `json:"adopted"`
	Unchanged int `json:"unchanged"`

	Revision  uint64 `json:"revision"`
	Index     uint64 `json:"index"`
	Replayed  bool   `json:"replayed,omitempty"` // an earlier attempt did it: how many objects of each kind it were is not known any more
	Total     int    `json:"total,omitempty"`    // Replayed: how many objects it changed
	Published bool   `json:"published,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"`
	Saved     *Saved `json:"saved,omitempty"` // the state before a restore, or before tenants were deleted

	NotSaved string `json:"not_saved,omitempty"` // why no archive was kept although tenants were deleted

	Fingerprint string `json:"fingerprint,omitempty"` // of the difference (plan.Plan.Fingerprint)

	Checked bool         `json:"checked,omitempty"` // a dry run made the checks of an apply; earlier versions do not know them
	Refused *store.Error `json:"refused,omitempty"` // why an apply would be refused

	// Left names objects of the owner that the manifests do not have, and that stay: at most
	// plan.Plan.Left has, tenants last. LeftTotal is how many there are.
	Left      []string `json:"left,omitempty"`
	LeftTotal int      `json:"left_total,omitempty"`

	SideEffects

	// Objects are those that change. On the wire they follow on lines of their own.
	Objects []plan.Object `json:"-"`
}

// AppliedBy returns the answer that says what a plan changes.
func AppliedBy(p *plan.Plan) *Applied {
	return &Applied{
		Created:   p.Count(plan.Create),
		Updated:   p.Count(plan.Update),
		Deleted:   p.Count(plan.Delete),
		Adopted:   p.Count(plan.Adopt),
		Unchanged: p.Unchanged,
		Objects:   p.Named(),
		Left:      p.Left,
		LeftTotal: p.LeftTotal,

		Fingerprint: p.Fingerprint(),
	}
}

// Changes reports whether anything changed, or would.
func (a *Applied) Changes() bool { return a.Created+a.Updated+a.Deleted+a.Adopted+a.Total > 0 }
