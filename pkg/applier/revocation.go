package applier

import (
	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/store"
)

// restoreOp is the operation of a whole or partial restore.
const restoreOp = "restore"

// observeDocuments collects what the command ends: credentials, and tenants that it removes or
// replaces. Every kind of mutation passes through here, so none can skip a revocation.
func (ch *change) observeDocuments(old, next *store.Doc) {
	if old == nil {
		return
	}

	if was, ok := old.Head.(*store.Tenant); ok {
		if next == nil || next.Head.(*store.Tenant).UID != was.UID {
			ch.endedTenants = append(ch.endedTenants, was.Slug)
		}
		return
	}

	// A document that cannot be decoded has no credential that any server would accept.
	entries, _ := revocation.Ended(old, next, revocation.Change{Time: ch.Time, Actor: ch.Actor, Restore: ch.Op == restoreOp})
	ch.revoked = append(ch.revoked, entries...)
}

// recordRevocations stores what observeDocuments has collected.
func (ch *change) recordRevocations() error {
	for _, slug := range ch.endedTenants {
		if err := ch.revokeTenantBindings(slug); err != nil {
			return err
		}
	}
	ch.endedTenants = nil

	entries := ch.revoked
	ch.revoked = nil
	return revocation.Record(ch.Tx, entries)
}

// checkRevoked rejects a document that would make a revoked credential valid.
func (ch *change) checkRevoked(old, next *store.Doc) error {
	if ch.Level < revocation.Level {
		return nil
	}
	return revocation.Check(ch.Tx, old, next, ch.Time)
}

// checkStageRevoked applies checkRevoked to the documents of a restore. With reinstate, it removes
// their credentials from the record instead.
func (ch *change) checkStageRevoked(reinstate bool) error {
	if reinstate && ch.Level < revocation.Level {
		return store.Errorf(store.CodeRefused, "reinstating revoked credentials needs level %d", revocation.Level)
	}

	for s := range ch.StagedDocs() {
		var err error
		if reinstate {
			err = revocation.Reinstate(ch.Tx, ch.Get(s.Path), s.Doc, ch.Time)
		} else {
			err = ch.checkRevoked(ch.Get(s.Path), s.Doc)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
