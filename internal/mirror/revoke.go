package mirror

import (
	"errors"
	"slices"

	"github.com/cpctl/cpctl/internal/freshness"
)

// A revocation takes two steps. When a member says that the token is revoked, the mirror records
// that on disk and rereads its token file, which may already hold a replacement. Unless the next
// round of connection attempts delivers a state, the mirror withdraws. It keeps running and watching
// the token file, because a service manager would restart it anyway.
//
// A mirror that starts with a recorded revocation withdraws at once, so a crash between the two steps
// cannot keep it serving.

const revokedMessage = freshness.TokenRevoked

// recordRevocation durably records that the current token is revoked.
func (m *Mirror) recordRevocation() {
	m.mu.Lock()
	defer m.mu.Unlock()

	r, floor := &m.dir.record, m.floor()
	r.Withdrawn = true
	r.RevokedTokens = append(slices.Clone(r.RevokedTokens), m.token.ID)
	r.Generation, r.MinIndex = floor.Generation, floor.Index
	if err := m.dir.save(); err != nil {
		m.log.Error("cannot record the revocation", "error", err)
		m.withdraw() // this deletes the copy, which leaves nothing to serve after a restart
	}
}

func (m *Mirror) isRevoked(tokenID string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.dir.record.RevokedTokens, tokenID)
}

// withdrawIfRevoked deletes the keys and withdraws the files if the mirror's token was revoked and no
// new token has been accepted since.
func (m *Mirror) withdrawIfRevoked() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dir.record.Withdrawn && !m.files.withdrawn {
		m.withdraw()
	}
}

// withdraw deletes the keys and the copy, and withdraws the files. m.mu must be held.
func (m *Mirror) withdraw() {
	var err error
	if m.keys != nil {
		err = m.keys.removeAll(m.dir.record.ClusterID)
	}
	first := !m.files.withdrawn
	m.files.withdraw(revokedMessage)
	m.reportWrites(errors.Join(err, m.replica.Discard(), m.dir.save()))
	m.updateStatus(func(s *Status) { s.Revoked, s.NotReady, s.Image = true, revokedMessage, nil })
	if first {
		m.log.Error(revokedMessage+": deleted the keys and withdrew the files", "hint", "put a new token in the token file; the mirror rereads it")
	}
}
