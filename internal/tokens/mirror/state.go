package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/files/keydir"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/internal/tokens/mirror/replica"
)

// maintenanceInterval is the delay between retries of failed writes, and between checks of the
// files. It is longer than the interval of heartbeats, which trigger the same work, so that the timer
// of a connected mirror never fires.
const maintenanceInterval = mirrorwire.HeartbeatInterval * 3 / 2

// resume serves the stored state, or repeats a withdrawal, and starts the maintenance timer.
func (m *Mirror) resume(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()

	switch at := m.replica.Position(); {
	case m.dir.record.Withdrawn:
		m.withdraw()
	case m.replica.Image() == nil:
		m.log.Info("waiting for the first state from the cluster")
	case at.Before(m.floor()):
		m.log.Warn("the published files are newer than the stored copy of the state; waiting for the cluster", "files", m.files.index, "copy", at.Index)
	default:
		m.log.Info("serving the stored copy of the state", "revision", at.Revision, "index", at.Index)
		m.dirty = true
		m.flush(ctx)
	}

	m.maintenance = time.AfterFunc(maintenanceInterval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.maintenance != nil {
			m.maintain(ctx)
		}
	})
}

func (m *Mirror) stopMaintenance() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.maintenance.Stop()
	m.maintenance = nil
}

// maintain writes whatever is pending or damaged. m.mu must be held.
func (m *Mirror) maintain(ctx context.Context) {
	defer m.maintenance.Reset(maintenanceInterval)
	if m.files.withdrawn && m.replica.Image() == nil {
		if m.dirty {
			m.withdraw()
		}
		return
	}

	if m.files.findDamage() {
		m.updateStatus(func(s *Status) { s.NotReady = "the published files are damaged and are being repaired" })
		m.dirty = true
	}

	// Without a published state, there is nothing to check the keys against.
	if m.hasKeys() && m.files.queued != nil && m.keys.findDamage() {
		m.dirty = true
	}
	if m.dirty {
		m.flush(ctx)
	}
}

func (m *Mirror) hasKeys() bool { return m.keys != nil && m.dir.record.SigningKeys }

// floor returns the oldest position that the mirror may publish. The files and the record count too,
// because the copy may have been damaged or discarded.
func (m *Mirror) floor() replica.Position {
	r := &m.dir.record
	published := replica.Position{Generation: max(r.Generation, 1), Index: max(r.MinIndex, m.files.index)}
	if at := m.replica.Position(); !at.Before(published) {
		return at
	}
	return published
}

// apply applies an update to the state in memory. m.mu must be held.
func (m *Mirror) apply(w *mirrorwire.Welcome, u *mirrorwire.Update) error {
	to := replica.Position{Generation: w.Generation, Index: u.Index, Term: u.Term, Revision: u.Revision}
	from, previous := m.floor(), m.replica.Position()
	if to.Before(from) {
		return fmt.Errorf("the member's state (generation %d, index %d) is older than the local copy (generation %d, index %d)",
			to.Generation, to.Index, from.Generation, from.Index)
	}
	changed, err := m.replica.Apply(to, m.changesOf(u), u.Digest)
	if err != nil {
		return fmt.Errorf("invalid update for index %d: %w", u.Index, err)
	}

	if to.Generation > from.Generation && from.Index > 0 {
		m.log.Warn("the cluster was recovered; following it, even if that reverts changes",
			"generation", to.Generation, "revision", to.Revision, "index", to.Index, "previous_revision", from.Revision, "previous_index", from.Index)
		m.files.fresh.Clear()
	}
	if to.Generation == previous.Generation && (to.Term < previous.Term || to.Revision < previous.Revision) {
		m.log.Warn("the cluster has returned to an older state; following it, although revocations may have been lost",
			"revision", to.Revision, "term", to.Term, "previous_revision", previous.Revision, "previous_term", previous.Term,
			"hint", "if a node's disk was reverted, see docs/reference/recovery.md#revert-to-a-disk-snapshot")
	}
	m.files.changed = append(m.files.changed, changed...)
	if m.keys != nil {
		m.keys.receive(u.Keys, changed)
	}
	m.dirty = true
	return nil
}

// changesOf converts an update to changes of single documents. A tenant that is reset keeps the
// documents that the update sends again, so that their files are not rewritten.
func (m *Mirror) changesOf(u *mirrorwire.Update) []replica.Change {
	changes := make([]replica.Change, 0, len(u.Docs))
	if image := m.replica.Image(); image != nil && len(u.Reset) > 0 {
		sent := make(map[string]bool, len(u.Docs))
		for _, doc := range u.Docs {
			sent[doc.Path] = true
		}
		for _, slug := range u.Reset {
			for _, prefix := range mirrorwire.Prefixes(slug) {
				for doc := range image.Scan(prefix) {
					if !sent[doc.Path] {
						changes = append(changes, replica.Change{Path: doc.Path})
					}
				}
			}
		}
	}
	for _, doc := range u.Docs {
		changes = append(changes, replica.Change(doc))
	}
	return changes
}

// adopt records the welcome of a stream whose first update has been applied. m.mu must be held.
func (m *Mirror) adopt(w *mirrorwire.Welcome) {
	r := &m.dir.record
	if r.Withdrawn {
		m.log.Info("admitted with a new token", "token", m.grantID)
	}
	if m.keys != nil && !w.SigningKeys {
		m.log.Warn("--keys-dir stays empty: the token or trust was created without --signing-keys", "token", m.grantID)
	}
	r.ClusterID, r.Token, r.Withdrawn = w.ClusterID, m.grantID, false
	r.Trust, r.CAFingerprints = m.cfg.Trust.settings()
	r.AllTenants, r.SigningKeys = w.AllTenants, w.SigningKeys
	m.adoptCluster(&w.Cluster)
}

// adoptCluster records the members and CAs. m.mu must be held.
func (m *Mirror) adoptCluster(c *mirrorwire.Cluster) {
	r := &m.dir.record
	if r.CABundle != "" && r.CABundle != c.CA {
		m.log.Info("the cluster's CA bundle has changed")
		m.admission = admission{} // it trusts the previous bundle
	}
	r.Members, r.CABundle = addressesOf(c.Members), c.CA
	m.dirty = true
}

func addressesOf(members []mirrorwire.Member) (addresses []string) {
	for _, member := range members {
		addresses = append(addresses, member.Address)
	}
	slices.Sort(addresses)
	return addresses
}

// flush stores and publishes the state in memory, in the order that the package comment describes.
// It clears m.dirty if every step succeeds. m.mu must be held.
func (m *Mirror) flush(ctx context.Context) {
	r, image := &m.dir.record, m.replica.Image()

	// The copy goes first: once the record no longer says Withdrawn, the copy on disk is served.
	storeErr := errors.Join(m.replica.Sync(), m.dir.save())

	var plan keydir.Plan
	var keysErr error
	if m.hasKeys() {
		plan, keysErr = m.keys.prepare(r.ClusterID, image)
	} else if m.keys != nil && !m.keys.empty {
		keysErr = m.keys.removeAll(r.ClusterID)
	}

	filesErr := m.files.publish(ctx, image)
	if ctx.Err() != nil {
		return
	}
	if filesErr == nil {
		if m.hasKeys() && keysErr == nil {
			keysErr = m.keys.write(plan)
		}
		r.Generation, r.MinIndex = m.replica.Position().Generation, 0
		if storeErr == nil {
			storeErr = m.dir.save()
		}
	}

	err := errors.Join(storeErr, filesErr, keysErr)
	m.reportWrites(err)
	m.updateStatus(func(s *Status) {
		s.Revoked, s.NotReady = false, ""
		if filesErr == nil {
			s.Image, s.allTenants = image, r.AllTenants
		}
		switch {
		case filesErr != nil:
			s.NotReady = filesErr.Error()
		case keysErr != nil:
			s.NotReady = "the signing keys cannot be written: " + keysErr.Error()
		case m.hasKeys() && len(m.keys.missing) > 0:
			s.NotReady = "signing keys are missing until the cluster is reachable"
		}
	})

	if filesErr == nil && !m.announced && m.cfg.Ready != nil {
		m.announced = true
		m.cfg.Ready(m.Status())
	}
}

// reportWrites logs the first of a series of write errors, and schedules a retry.
func (m *Mirror) reportWrites(err error) {
	m.dirty = err != nil
	if m.dirty == m.Status().Failing {
		return
	}
	if err != nil {
		m.log.Error("cannot write the state; retrying, and confirming no changes until then", "error", err)
	} else {
		m.log.Info("the state can be written again")
	}
	m.updateStatus(func(s *Status) { s.Failing = err != nil })
}
