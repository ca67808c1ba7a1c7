package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
)

// In Keycloak mode, an application's server can log a browser out with the sid of an ID token. The browser may have
// a newer session by then, because each visit to the SSO starts one, as for kc_action. Keycloak would have kept
// the session, so a user's sessions that have replaced each other form a chain, which ends as a whole.
//
// The store has three kinds of entry for chains, each kept for maxSessionLifetime: "chain" lists a chain's
// sessions, "chain-of" has the chain of a session, and "chain-logout" marks a chain that has ended.

// maxChainLength limits the sessions that are listed for a chain. A logout misses the tokens of earlier ones.
const maxChainLength = 50

// chain identifies the session's chain, usually by the ID of its first session.
func (s *storedSession) chain() string { return cmp.Or(s.First, s.ID) }

// link makes next the successor of the browser's current session, if that belongs to the same user.
func (s sessions) link(r *http.Request, tenant *reader.Tenant, next *storedSession) error {
	ctx := r.Context()
	previous, err := s.loadValid(r, tenant)
	if err != nil {
		return err
	}
	switch chain, ended, err := s.findChain(ctx, tenant, next.ID); {
	case err != nil:
		return err
	case previous != nil && previous.Subject == next.Subject:
		next.First = previous.chain()
	case ended: // the application reuses IDs, such as those of its SSO's sessions
		next.First = rand.Text()
	case chain != next.ID:
		next.First = chain
	default:
		return nil
	}
	ids, err := s.listChain(ctx, tenant, next.First)
	if err != nil {
		return err
	}
	ids = append(ids, next.ID)
	encoded, _ := json.Marshal(ids[max(0, len(ids)-maxChainLength):])
	until := time.Now().Add(maxSessionLifetime)
	return cmp.Or(
		s.store.Put(ctx, storeKey("chain", tenant.UID, next.First), encoded, until),
		s.store.Put(ctx, storeKey("chain-of", tenant.UID, next.ID), []byte(next.First), until),
	)
}

// findChain returns the chain of a session, and whether a logout has ended it.
func (s sessions) findChain(ctx context.Context, tenant *reader.Tenant, sessionID string) (chain string, ended bool, err error) {
	first, err := s.store.Get(ctx, storeKey("chain-of", tenant.UID, sessionID))
	if err != nil {
		return "", false, err
	}
	chain = cmp.Or(string(first), sessionID)
	ended, err = s.hasEnded(ctx, tenant, chain)
	return chain, ended, err
}

// listChain returns the IDs of a chain's sessions. Nothing is stored for a chain of one.
func (s sessions) listChain(ctx context.Context, tenant *reader.Tenant, chain string) (ids []string, err error) {
	stored, err := s.store.Get(ctx, storeKey("chain", tenant.UID, chain))
	if stored == nil || err != nil {
		return []string{chain}, err
	}
	err = json.Unmarshal(stored, &ids)
	return ids, err
}

// endChain implements [provider.Options.BackendLogout].
func (s *Server) endChain(r *http.Request, tenant *reader.Tenant, sessionID string) ([]string, error) {
	if _, err := r.Cookie(sessionCookie(tenant).Name); err == nil {
		return nil, nil
	}
	ctx := r.Context()
	chain, isRepeated, err := s.sessions.findChain(ctx, tenant, sessionID)
	if err != nil {
		return nil, err
	}
	if !isRepeated { // one server sends the logouts of all its users, whose logins have already been counted
		s.starts.refund(r)
	}
	until := time.Now().Add(maxSessionLifetime)
	if err := s.sessions.store.Put(ctx, storeKey("chain-logout", tenant.UID, chain), []byte("yes"), until); err != nil {
		return nil, err
	}
	ids, err := s.sessions.listChain(ctx, tenant, chain)
	if !slices.Contains(ids, sessionID) { // the list was full, or a concurrent login has overwritten it
		ids = append(ids, sessionID)
	}
	return ids, err
}

func (s sessions) hasEnded(ctx context.Context, tenant *reader.Tenant, chain string) (bool, error) {
	record, err := s.store.Get(ctx, storeKey("chain-logout", tenant.UID, chain))
	return record != nil, err
}

// setChainCookie lets a backend logout affect the next login's prompt even after the session has expired or the
// browser has been closed. The SSO's session can outlast both.
func setChainCookie(w http.ResponseWriter, tenant *reader.Tenant, session *storedSession) {
	cookie := tenantCookie("chain", tenant)
	cookie.Value, cookie.MaxAge = url.QueryEscape(session.chain()), int(maxSessionLifetime.Seconds())
	http.SetCookie(w, cookie)
}

// endedByBackend reports whether an application's server has ended the browser's latest session.
func (s sessions) endedByBackend(r *http.Request, tenant *reader.Tenant) (bool, error) {
	session, err := s.load(r, tenant)
	if session != nil {
		return s.hasEnded(r.Context(), tenant, session.chain())
	}
	cookie, _ := r.Cookie(tenantCookie("chain", tenant).Name)
	if cookie == nil || err != nil {
		return false, err
	}
	chain, _ := url.QueryUnescape(cookie.Value)
	return s.hasEnded(r.Context(), tenant, chain)
}
