package cluster

import (
	"fmt"

	"github.com/cpctl/cpctl/pkg/store"
)

// SideEffects describes what an apply or a restore does in addition to changing documents, or
// would do in a dry run. Each list has at most [MaxChanges] entries.
type SideEffects struct {
	// StillRevoked lists the keys, secrets and registration tokens of an archive that are not
	// restored because they were revoked since.
	StillRevoked []store.Field `json:"still_revoked,omitempty"`

	// Reinstated lists those that are restored although they were revoked.
	Reinstated []store.Field `json:"reinstated,omitempty"`

	// RevokedAccess lists the certificates and tokens that are revoked because a restore removes
	// or replaces their tenant.
	RevokedAccess []store.Field `json:"revoked_access,omitempty"`

	// Inherited lists the tenants that a partial restore, or one without keys, replaces by another
	// tenant with the same slug. They keep their current signing keys. After a partial restore they
	// also keep their other objects.
	Inherited []string `json:"inherited,omitempty"`

	// Unlisted is the number of entries that did not fit into the first three lists.
	Unlisted int `json:"unlisted,omitempty"`

	// RaisedLevel is the level to which the request raises the cluster, or 0.
	RaisedLevel uint32 `json:"raised_level,omitempty"`

	// RevocationUnrecorded reports that the request revokes a secret or deletes a document with
	// revocations, and that the cluster cannot be raised to the level that has the revocation record.
	RevocationUnrecorded bool `json:"revocation_unrecorded,omitempty"`

	// RevocationsChecked is true in every response to a restore, unless a node of an earlier
	// version handled or forwarded the request.
	RevocationsChecked bool `json:"revocations_checked,omitempty"`
}

// SetLists sets the three lists, and counts the entries that exceed the limit.
func (s *SideEffects) SetLists(stillRevoked, reinstated, revokedAccess []store.Field) {
	s.Unlisted = 0
	limit := func(list []store.Field) []store.Field {
		s.Unlisted += max(len(list)-MaxChanges, 0)
		return list[:min(len(list), MaxChanges)]
	}
	s.StillRevoked, s.Reinstated, s.RevokedAccess = limit(stillRevoked), limit(reinstated), limit(revokedAccess)
}

// SetInherited sets Inherited, up to the limit.
func (s *SideEffects) SetInherited(slugs []string) { s.Inherited = slugs[:min(len(slugs), MaxChanges)] }

// LevelNotes returns the messages for RaisedLevel and RevocationUnrecorded.
func (s SideEffects) LevelNotes(dryRun bool) []string {
	var notes []string
	if s.RaisedLevel != 0 {
		verb := "raised"
		if dryRun {
			verb = "would raise"
		}
		notes = append(notes, fmt.Sprintf("this %s the cluster level to %d; after that, nodes cannot be downgraded to a version of cpctl that supports only level %d", verb, s.RaisedLevel, s.RaisedLevel-1))
	}
	if s.RevocationUnrecorded {
		notes = append(notes, "not every node is ready for cluster level 4 (cpctl 0.4.0), so revocations cannot be recorded permanently and a restore may revert them; see: cpctl cluster status")
	}
	return notes
}
