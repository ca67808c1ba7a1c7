package applier

import (
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/store"
)

// restoreOp is the operation name of a full or partial restore.
const restoreOp = "restore"

// observeDocuments collects the credentials that a write revokes and the tenants that it removes
// or replaces. It is called for every document write, so no kind of mutation can skip a revocation.
func (ch *change) observeDocuments(old, next *store.Doc) {
	ch.observeByHand(old, next)
	if old == nil {
		return
	}

	if was, ok := old.Head.(*store.Tenant); ok {
		if next == nil || next.Head.(*store.Tenant).UID != was.UID {
			ch.removedTenants = append(ch.removedTenants, was)
		}
		return
	}

	// The error is ignored: no server would accept a credential from an undecodable document.
	entries, _ := revocation.Ended(old, next, revocation.Change{
		Time:    ch.Time,
		Actor:   ch.Actor,
		Restore: ch.Op == restoreOp,
	})
	ch.revoked = append(ch.revoked, entries...)
}

// recordRevocations stores the revocations collected by observeDocuments.
func (ch *change) recordRevocations() error {
	for _, tenant := range ch.removedTenants {
		if err := ch.revokeTenantBindings(tenant.Slug); err != nil {
			return err
		}
		if err := revocation.SaveSessions(ch.Tx, tenant, ch.Time); err != nil {
			return err
		}
	}
	ch.removedTenants = nil

	entries := ch.revoked
	ch.revoked = nil
	return revocation.Record(ch.Tx, entries)
}

// checkRevoked rejects a document that would make a revoked credential valid again.
func (ch *change) checkRevoked(old, next *store.Doc) error {
	if ch.Level < revocation.Level {
		return nil
	}
	return revocation.Check(ch.Tx, old, next, ch.Time)
}

// checkStageRevoked calls checkRevoked for each staged document of a restore. If reinstate is
// true, it removes the documents' credentials from the revocation list instead.
func (ch *change) checkStageRevoked(reinstate bool) error {
	if reinstate && ch.Level < revocation.Level {
		return store.Errorf(store.CodeRefused, "reinstating revoked credentials requires cluster level %d",
			revocation.Level)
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
