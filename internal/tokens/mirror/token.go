package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// A mirror that restarts with an unusable token never connects, and the cluster stops waiting for it ten minutes
// after its goodbye. Unlike an outage, that does not end by itself, so the mirror reports that it is not ready. It
// keeps its files and keeps trying, because a CA that it does not know may come from a rotation that it has missed.
//
// A gate's token also becomes unusable when a member reports that it has expired, and no other member accepts it.
// That member's clock may be wrong, so nothing is recorded. Only a state from a member ends the condition. An outage
// or an untested replacement does not, because the copy would still lack the revocations since the expiry.

// tokenPollInterval is the delay between reads of the token while the mirror is connected.
const tokenPollInterval = 2 * time.Second

// CheckLogin returns an error if the token or JWT cannot be read, or does not suit the data directory. It locks and
// writes nothing, and does not use the network.
func CheckLogin(cfg Config) error {
	if err := refuseNodeDir(cfg.DataDir); err != nil {
		return err
	}
	dir := &dataDir{path: cfg.DataDir}
	if err := dir.readRecord(); err != nil {
		return err
	}
	if err := dir.claim(cfg.Gate); err != nil {
		return err
	}
	if cfg.Trust != nil {
		_, err := cfg.Trust.JWT()
		return err
	}
	token, err := cfg.Token()
	if err != nil {
		return err
	}
	return dir.record.checkToken(token)
}

// checkToken returns an error if a token is known to be revoked, or names a CA that the stored state lacks.
func (r *record) checkToken(token pki.Token) error {
	create := "cpctl token create --role " + store.ShellWord(string(roleOf(r.Gate)))
	switch {
	case slices.Contains(r.RevokedTokens, token.ID):
		return store.Errorf(store.CodeDenied, "token %s was revoked", token.ID).WithHint("create another: %s", create)
	case token.ID == r.Token: // its CA may have been retired, but the stored bundle takes precedence
		return nil
	case !slices.Contains(mirrorwire.Fingerprints([]byte(r.CABundle), token.CA), token.CA):
		return store.Errorf(store.CodeRefused, "token %s names a CA that the stored copy of cluster %s lacks", token.ID, r.ClusterID).
			WithHint("to follow another cluster, empty --data-dir; otherwise create a token in this one: %s", create)
	}
	return nil
}

// loadToken reads the token of a mirror that has run before, and sets [Status.TokenErr] if it is unusable.
func (m *Mirror) loadToken() {
	token, err := m.cfg.Token()
	if err == nil {
		m.token, err = token, m.dir.record.checkToken(token)
	}
	if err != nil {
		m.logProblem("", "the token file is unusable; not ready until that is fixed", err)
		m.updateStatus(func(s *Status) { s.TokenErr = err })
	}
}

// recheckToken updates [Status.TokenErr] after m.token has been read again. It never sets an error that was cleared.
func (m *Mirror) recheckToken() {
	if m.Status().TokenErr == nil || m.expiry != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.dir.record.checkToken(m.token)
	m.updateStatus(func(s *Status) { s.TokenErr = err })
}

// noteExpiry remembers err if it is a member's report that the token has expired.
func (m *Mirror) noteExpiry(err error) {
	if reasonOf(err) != mirrorwire.Expired || m.cfg.TokenExpired == nil || m.cfg.Trust != nil {
		return
	}
	m.expiry = err
	if m.Status().Connections == 0 { // a starting gate must not fall back on its copy while another member hangs
		m.reportExpiry()
	}
}

// reportExpiry sets [Status.TokenErr] if an expiry has been noted. It is called when no member has accepted the token.
func (m *Mirror) reportExpiry() {
	if m.expiry != nil {
		m.updateStatus(func(s *Status) { s.TokenErr = m.expiry })
		m.cfg.TokenExpired()
	}
}

// rereadToken updates m.token. It keeps the previous token if the file cannot be read.
func (m *Mirror) rereadToken() error {
	if m.cfg.Trust != nil {
		return nil // each login reads the JWT
	}

	token, err := m.cfg.Token()
	switch {
	case err == nil:
		m.token = token
		m.recheckToken()
	case m.token.ID == "":
		return err
	default:
		m.logProblem("token file", "cannot reread the token; using the previous one", err)
	}
	if m.isRevoked(m.token.ID) {
		return fmt.Errorf("token %s was revoked", m.token.ID)
	}
	return nil
}

// watchToken waits for a token other than current, and sends its admission to replacement. The member
// at address must accept the token first, so that a wrong token does not end a working stream.
func (m *Mirror) watchToken(ctx context.Context, address, current string, replacement chan<- admission) {
	var rejected string // ID of the last token for which an error was logged
	var logged limit.Once
	for loop.Sleep(ctx, tokenPollInterval) && ctx.Err() == nil {
		token, err := m.cfg.Token()
		if err != nil && logged.Changed(err) {
			m.log.Warn("the token file is unusable; staying connected, but fix it before the next restart", "error", err)
		}
		if err != nil || token.ID == current || m.isRevoked(token.ID) {
			continue
		}

		credentials, err := (&request{cfg: &m.cfg, resolver: m.resolver, token: token}).admit(ctx, address)
		if err == nil {
			replacement <- admission{token.ID, credentials}
			return
		}
		if token.ID != rejected && ctx.Err() == nil {
			m.log.Warn("cannot use the new token; staying connected with the previous one", "token", token.ID, "error", err)
			rejected = token.ID
		}
		loop.Sleep(ctx, jitter(maxBackoff))
	}
}
