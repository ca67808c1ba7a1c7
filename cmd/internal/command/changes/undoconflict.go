package changes

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkConflict returns an error if the undo of c would overwrite a later change.
func checkConflict(c *history.Change, later []history.Change) error {
	if len(later) == 0 {
		return nil
	}
	now := later[len(later)-1].After
	refuse := func(at uint64, field string) error {
		return store.Errorf(store.CodeConflict, "%s of %s was later changed, at revision %d; nothing was changed", field, c.Object, at).
			WithHint("see: cpctl history %s", store.ShellWord(c.Object))
	}
	switch {
	case now == nil && c.Before == nil && later[len(later)-1].Operation == "undo":
		return store.Errorf(store.CodeConflict, "%s was later deleted, at revision %d; nothing was changed", c.Object, later[len(later)-1].Revision).
			WithHint("that revision was an undo, so this object is already reverted; revert any other tenants one by one, with -t")
	case now == nil && c.After != nil:
		return store.Errorf(store.CodeConflict, "%s was later deleted, at revision %d; nothing was changed", c.Object, later[len(later)-1].Revision).
			WithHint("to restore it: cpctl undo %d -t %s", later[len(later)-1].Revision, store.ShellWord(c.Ref().Tenant))
	case now != nil && c.After == nil:
		return store.Errorf(store.CodeConflict, "%s was later recreated, at revision %d; nothing was changed", c.Object, later[0].Revision)
	}

	fields, err := c.Difference()
	if err != nil {
		return err
	}
	since, err := store.Difference(c.After, now)
	if err != nil {
		return err
	}
	left, err := store.Difference(c.Before, now) // fields that differ from before the change
	if err != nil {
		return err
	}

	// If c added the login, the undo removes the whole login, including fields that were added later.
	addedLogin := loginIn(c.Before) == nil && loginIn(c.After) != nil
	for _, f := range since {
		isReverted := hasField(fields, f.Path) || (addedLogin && strings.HasPrefix(f.Path, "login."))
		if c.Before != nil && (!isReverted || !hasField(left, f.Path)) {
			continue
		}
		for i := range slices.Backward(later) {
			changed, err := later[i].Difference()
			if err != nil {
				return err
			}
			if hasField(changed, f.Path) {
				return refuse(later[i].Revision, f.Path)
			}
		}
	}
	return nil
}

func hasField(fields []store.FieldDifference, path string) bool {
	return slices.ContainsFunc(fields, func(f store.FieldDifference) bool { return f.Path == path })
}
