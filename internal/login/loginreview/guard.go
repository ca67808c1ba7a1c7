package loginreview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxRefused limits the findings that a refusal lists.
const maxRefused = 20

// A Guard implements --guard-access: it decides which findings stop an apply or a restore. The zero value
// refuses the most.
type Guard struct {
	// History lets an apply lift the lockouts that an apply has set. It may be nil.
	History History

	// ArchiveTime is the time of the last change in a restore's archive. An object that was last changed
	// before it does not count, because the archive then has the later word, as after a recovery. Revisions
	// cannot show that, because a recovery reuses them.
	ArchiveTime store.Time
}

// Check returns an error if a finding stops the change.
func (g Guard) Check(change Change, findings []Finding) error {
	return Refusal(change, g.Refused(change, findings))
}

// Refused returns the findings that stop the change.
func (g Guard) Refused(change Change, findings []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool {
		switch {
		case f.Kind != GuardRemoved:
			return true
		case change.Restore:
			return !f.Lockout || field[store.Time](change.Before.Get(f.Object.Path()).Bytes, "updated_at") <= g.ArchiveTime
		}
		return g.History != nil && g.History.provesApplied(change.Before, f)
	})
}

// Refusal returns the error for the result of [Guard.Refused], or nil if that is empty.
func Refusal(change Change, refused []Finding) error {
	if len(refused) == 0 {
		return nil
	}
	var lines []string
	for _, f := range refused[:min(len(refused), maxRefused)] {
		f.next = seeHistory(f.Object)
		lines = append(lines, f.String())
	}
	if more := len(refused) - maxRefused; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	list := strings.Join(lines, "\n")

	if change.Restore {
		return store.Errorf(store.CodeRefused, "the restore would give back access that was removed after the archive was saved; nothing was changed").
			WithHint("%s\nrestore only the objects that you need, or use a newer archive\n"+
				"to restore these too, pass --guard-access=false, and then repeat the changes that must stay", list)
	}
	if slices.ContainsFunc(refused, func(f Finding) bool { return len(f.lifts) > 0 }) {
		list += "\na manifest can lift a lockout only if the history shows that an apply set it; a rebuild empties the history"
	}
	return store.Errorf(store.CodeRefused, errtext.AccessWidened+"; nothing was changed").
		WithHint("%s\nto keep a lockout, a restriction or a field, correct the manifests\n"+
			"if the change is intended, make it by hand, or pass --guard-access=false", list)
}

func seeHistory(ref store.Ref) string { return "see: cpctl history " + store.ShellWord(ref.String()) }
