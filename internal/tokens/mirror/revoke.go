package mirror

import (
	"errors"
	"slices"

	"github.com/cpctl/cpctl/internal/files/freshness"
)

// A revocation takes two steps. When a member says that the token is revoked, the mirror records
// that on disk and rereads its token file, which may already hold a replacement. Unless the next
// round of connection attempts delivers a state, the mirror withdraws. It keeps running and watching
// the token file, because a service manager would restart it anyway.
//
// A mirror that starts with a recorded revocation withdraws at once, so a crash between the two steps
// cannot keep it serving.
//
// Deleting a trust has the same effect. The mirror then keeps trying to log in, because an
// administrator may create another trust with the same name.

// recordRevocation durably records that the current token or trust is revoked, as reported by the
// member at address. It returns false if that was already known.
func (m *Mirror) recordRevocation(address string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	r, floor := &m.dir.record, m.floor()
	if trust := m.cfg.Trust; trust != nil {
		// Dropping the certificate is enough, because only the leader can accept another login.
		m.admission = admission{}
		if r.Withdrawn {
			return false
		}
		m.log.Warn("the trust was deleted; logging in again", "trust", trust.Name, "address", address)
	} else {
		m.log.Warn("the token was revoked; rereading the token file", "token", m.token.ID, "address", address)
		r.RevokedTokens = append(slices.Clone(r.RevokedTokens), m.token.ID)
	}

	r.Withdrawn = true
	r.Generation, r.MinIndex = floor.Generation, floor.Index
	if err := m.dir.save(); err != nil {
		m.log.Error("cannot record the revocation", "error", err)
		m.withdraw() // this deletes the copy, which leaves nothing to serve after a restart
	}
	return true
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
	m.files.withdraw(freshness.TokenRevoked) // the publisher recognizes this reason, also for a trust
	m.reportWrites(errors.Join(err, m.replica.Discard(), m.dir.save()))

	who := "the " + string(roleOf(m.cfg.Gate))
	reason, hint := who+"'s token was revoked", "put a new token in the token file; "+who+" rereads it"
	if m.cfg.Trust != nil {
		reason, hint = who+"'s trust was deleted", "create the trust again; "+who+" keeps trying to log in"
	}
	m.updateStatus(func(s *Status) { s.Revoked, s.NotReady, s.Image = true, reason, nil })
	if first {
		m.log.Error(reason+": deleted the keys and withdrew the files", "hint", hint)
	}
}
