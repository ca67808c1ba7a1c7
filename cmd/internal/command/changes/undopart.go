package changes

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file limits an undo to the tenant of -t, and leads the user through the other tenants.

// limitToTenant applies -t to the changes of the revision, and finds the tenants that remain to be reverted.
// It runs before any check, so that a conflict in another tenant does not block the undo.
func (u *undo) limitToTenant(changes []history.Change, later map[string][]history.Change) ([]history.Change, error) {
	if u.tenant == "" {
		return changes, nil
	}
	var own []history.Change
	blocked := map[string]bool{} // by remaining tenant
	for i := range changes {
		c := &changes[i]
		switch slug := c.Ref().Tenant; {
		case slug == u.tenant:
			own = append(own, *c)
		case awaitsRevert(c, later[c.Object]):
			blocked[slug] = blocked[slug] || createsOrDeletesTenant(c) || checkConflict(c, later[c.Object]) != nil
		}
	}

	// Suggest the tenants in a cycle that starts after this one, and skip those whose undo would fail.
	u.excluded, u.next = slices.Sorted(maps.Keys(blocked)), ""
	start, _ := slices.BinarySearch(u.excluded, u.tenant)
	for _, slug := range slices.Concat(u.excluded[start:], u.excluded[:start]) {
		if !blocked[slug] {
			u.next = slug
			break
		}
	}

	if len(own) == 0 {
		return nil, store.Errorf(store.CodeRefused, "revision %d has no changes in tenant %q; nothing was changed", u.args.Undo, u.tenant).
			WithHint("%s", u.excludedHint())
	}
	return own, nil
}

func createsOrDeletesTenant(c *history.Change) bool {
	return c.Ref().Kind == kinds.Tenant && (c.Before == nil || c.After == nil)
}

// awaitsRevert reports whether an object still has an effect of c that an undo would revert. The parameter
// later holds the object's subsequent changes.
func awaitsRevert(c *history.Change, later []history.Change) bool {
	if c.Object == "" || c.Ref().Kind == kinds.Keyset || strings.HasPrefix(c.Operation, "session.") {
		return false
	}
	now := c.After
	if len(later) > 0 {
		now = later[len(later)-1].After
	}
	switch {
	case c.Before == nil:
		return now != nil
	case c.After == nil:
		return now == nil && !isRegistered(c.Before)
	}

	changed, err := c.Difference()
	left, leftErr := store.Difference(c.Before, now)
	if err != nil || leftErr != nil {
		return true
	}
	return slices.ContainsFunc(changed, func(f store.FieldDifference) bool {
		return hasField(left, f.Path) && !removesSecret(f)
	})
}

// excludedHint explains how to revert the tenants that -t excludes. It does not suggest omitting the flag,
// because an object that a partial undo has deleted or recreated would then be a conflict.
func (u *undo) excludedHint() string {
	switch {
	case len(u.excluded) == 0:
		return "see: cpctl history -t " + store.ShellWord(u.tenant)
	case u.next == "":
		return fmt.Sprintf("the changes in %s cannot be reverted with undo; see: cpctl history -t %s", phrase.Some(u.excluded, maxNamed), store.ShellWord(u.excluded[0]))
	case len(u.excluded) == 1:
		return fmt.Sprintf("to revert the changes in %s, run: cpctl undo %d -t %[1]s", store.ShellWord(u.next), u.args.Undo)
	}
	return fmt.Sprintf("to revert the changes in %s, undo each tenant, starting with: cpctl undo %d -t %s",
		phrase.Some(u.excluded, maxNamed), u.args.Undo, store.ShellWord(u.next))
}
