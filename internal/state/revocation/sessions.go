package revocation

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// A tenant lists its session revocations in its own document, which is how providers receive them. When
// the tenant is removed, the applier saves the list under the tenant's UID. A restore merges the current
// or saved list into the archived tenant.

// sessionsKept is how long a revocation is kept: the highest login.max_session, plus a day for clock skew.
const sessionsKept = store.Duration(91 * 24 * time.Hour)

const sessionsPrefix = Prefix + "-sessions/"

func sessionsPath(tenantUID string) string { return sessionsPrefix + tenantUID + ".json" }

// savedSessions is the document at [sessionsPath].
type savedSessions struct {
	Revocations []store.SessionRevocation `json:"session_revocations"`
}

// UnexpiredSessions returns the revocations that may still have a session to end.
func UnexpiredSessions(list []store.SessionRevocation, now store.Time) []store.SessionRevocation {
	isExpired := func(r store.SessionRevocation) bool { return r.RevokedAt.Add(sessionsKept) <= now }
	return slices.DeleteFunc(slices.Clone(list), isExpired)
}

// covers reports whether the revocation r matches every user that other matches.
func covers(r, other store.SessionRevocation) bool {
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		if other.Claims[name] != r.Claims[name] {
			return false
		}
	}
	return true
}

// isCovered reports whether a list has the revocation old, or a later one that covers it.
func isCovered(old store.SessionRevocation, list []store.SessionRevocation) bool {
	return slices.ContainsFunc(list, func(r store.SessionRevocation) bool {
		if r.ID == old.ID {
			return true
		}
		return r.RevokedAt > old.RevokedAt && covers(r, old)
	})
}

// lockoutReserve is the room in a tenant's document, in bytes, that new revocations leave for deny rules.
// Unlike the tenant's other fields, revocations cannot be removed to make room.
const lockoutReserve = 4 << 10

// RevokeSessions adds a revocation to a tenant, in place of those that it covers. It reports whether the
// list had room, which it always has for a revocation without claims.
func RevokeSessions(t *store.Tenant, r store.SessionRevocation) (fits bool) {
	var kept []store.SessionRevocation
	for _, old := range t.SessionRevocations {
		if covers(r, old) {
			r.RevokedAt = max(r.RevokedAt, old.RevokedAt+1) // even if the clock has gone back
		} else {
			kept = append(kept, old)
		}
	}
	mayUseReserve := len(r.Claims) == 0 || len(kept) < len(t.SessionRevocations) // it is for all, or replaces another
	if !t.SetSessionRevocations(append(kept, r)) {
		return false
	}
	return mayUseReserve || len(store.Encode(t)) <= store.MaxDocument-lockoutReserve
}

// KeepsSessions reports whether the next version of a tenant still has each unexpired session revocation
// of the old one, or a new revocation that covers it.
func KeepsSessions(old, next *store.Tenant, now store.Time) bool {
	for _, was := range UnexpiredSessions(old.SessionRevocations, now) {
		if !isCovered(was, next.SessionRevocations) {
			return false
		}
	}
	return true
}

// SaveSessions saves the session revocations of a tenant that is removed, and deletes the saved lists
// that have expired.
func SaveSessions(tx *store.Tx, removed *store.Tenant, now store.Time) error {
	for _, doc := range slices.Collect(tx.Scan(sessionsPrefix)) {
		var saved savedSessions
		if tx.System(doc.Path, &saved) && len(UnexpiredSessions(saved.Revocations, now)) == 0 {
			tx.DeleteSystem(doc.Path)
		}
	}
	if len(removed.SessionRevocations) == 0 {
		return nil
	}
	return tx.PutSystem(sessionsPath(removed.UID), savedSessions{removed.SessionRevocations})
}

// MergeSessions adds a tenant's current or saved session revocations to its archived version. If they do
// not fit, it revokes all sessions instead.
func MergeSessions(state State, archived *store.Tenant, now store.Time) error {
	var known savedSessions
	if doc := state.Get(store.TenantPath(archived.Slug)); doc != nil && doc.Head.(*store.Tenant).UID == archived.UID {
		known.Revocations = doc.Head.(*store.Tenant).SessionRevocations
	} else if doc := state.Get(sessionsPath(archived.UID)); doc != nil {
		if err := json.Unmarshal(doc.Bytes, &known); err != nil {
			return err
		}
	}

	// A revocation that has been replaced must not return. Newer sessions have not stored its ID, so it
	// would end them.
	isReplaced := func(old store.SessionRevocation) bool { return isCovered(old, known.Revocations) }
	merged := slices.DeleteFunc(UnexpiredSessions(archived.SessionRevocations, now), isReplaced)
	merged = append(merged, known.Revocations...)
	if !archived.SetSessionRevocations(merged) {
		id := digest(merged[len(merged)-1].ID, now.String())
		RevokeSessions(archived, store.SessionRevocation{ID: id, RevokedAt: now})
	}
	return nil
}
