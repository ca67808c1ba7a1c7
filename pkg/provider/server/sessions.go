package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	defaultSessionLifetime = 12 * time.Hour
	maxSessionLifetime     = 90 * 24 * time.Hour
)

// Session is a user's login at one tenant in one browser. Only Subject is required.
type Session struct {
	// Subject is the user's ID, and Name is what the pages call the user.
	Subject string
	Name    string

	// ID is random by default. It is not secret: ID tokens contain it as sid.
	ID string

	// AuthTime is when the user authenticated. If it is zero, the session satisfies no max_age.
	AuthTime time.Time

	// Expires is when the user must log in again: after 12 hours by default, and after 90 days at most.
	Expires time.Time

	// ACR and AMR say how the user authenticated. They become the acr and amr claims of ID tokens. AMR is a
	// space-separated list, so that sessions stay comparable.
	ACR string `json:",omitempty"`
	AMR string `json:",omitempty"`

	// Sessions that were stored before version 0.6.0 lack these.
	started time.Time
	email   string // for the event of the logout
}

func (s *Session) setDefaults() {
	s.ID = cmp.Or(s.ID, rand.Text())
	if s.Expires.IsZero() {
		s.Expires = time.Now().Add(defaultSessionLifetime)
	}
	if latest := time.Now().Add(maxSessionLifetime); s.Expires.After(latest) {
		s.Expires = latest
	}
}

func (s *Session) displayName() string { return cmp.Or(s.Name, s.Subject) }

// sessions keeps browser sessions in the provider's store, so that all replicas share them.
type sessions struct{ store provider.Store }

// storedSession is the stored form of a session. Those of version 0.4.0 have no Name or Expires.
type storedSession struct {
	Session

	// LastLogout identifies the user's most recent logout before this session started. A store
	// cannot list a user's sessions, so a logout ends them by storing a different value.
	LastLogout string

	Started time.Time
	Email   string

	// First identifies the session's chain, unless its own ID does. See backendlogout.go.
	First string `json:",omitempty"`
}

// storeKey hashes its parts, so that the store's keys do not reveal cookies.
func storeKey(kind string, parts ...string) string {
	return fmt.Sprintf("%s/%x", kind, sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// sessionCookie returns the tenant's cookie without a value. Several tenants can share a host.
func sessionCookie(tenant *reader.Tenant) *http.Cookie { return tenantCookie("session", tenant) }

func tenantCookie(name string, tenant *reader.Tenant) *http.Cookie {
	cookie := &http.Cookie{Name: name + "-" + tenant.Slug, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if strings.HasPrefix(strings.ToLower(tenant.Issuer), "https:") {
		cookie.Name, cookie.Secure = "__Host-"+cookie.Name, true // the prefix keeps other subdomains from setting it
	}
	return cookie
}

// current returns the browser's session, or nil if it has none.
func (s sessions) current(r *http.Request, tenant *reader.Tenant) (*Session, error) {
	session, err := s.loadValid(r, tenant)
	if session == nil {
		return nil, err
	}
	if session.Expires.IsZero() {
		session.Expires = session.AuthTime.Add(defaultSessionLifetime)
	}
	session.started, session.email = session.Started, session.Email
	return &session.Session, nil
}

// loadValid is like load, but returns nil if a logout has ended the session.
func (s sessions) loadValid(r *http.Request, tenant *reader.Tenant) (*storedSession, error) {
	session, err := s.load(r, tenant)
	if session == nil {
		return nil, err
	}
	lastLogout, err := s.store.Get(r.Context(), storeKey("last-logout", tenant.Slug, session.Subject))
	loggedOut := lastLogout != nil && string(lastLogout) != session.LastLogout
	if loggedOut || err != nil {
		return nil, err
	}
	if ended, err := s.hasEnded(r.Context(), tenant, session.chain()); ended || err != nil {
		return nil, err
	}
	return session, nil
}

// load returns the session that the browser's cookie refers to, or nil.
func (s sessions) load(r *http.Request, tenant *reader.Tenant) (*storedSession, error) {
	cookie, err := r.Cookie(sessionCookie(tenant).Name)
	if err != nil {
		return nil, nil
	}
	stored, err := s.store.Get(r.Context(), storeKey("session", tenant.UID, cookie.Value))
	if stored == nil || err != nil {
		return nil, err
	}
	var session storedSession
	if err := json.Unmarshal(stored, &session); err != nil {
		return nil, err
	}
	return &session, nil
}

// start replaces the browser's session with a new one for a user who has just authenticated.
func (s sessions) start(w http.ResponseWriter, r *http.Request, tenant *reader.Tenant, session *Session) error {
	next := &storedSession{Session: *session, Started: time.Now(), Email: session.email}
	hasChains := loginrules.KeycloakMode(tenant)
	if hasChains {
		if err := s.link(r, tenant, next); err != nil {
			return err
		}
	}
	cookie := sessionCookie(tenant)
	if old, err := r.Cookie(cookie.Name); err == nil {
		if err := s.retire(r.Context(), storeKey("session", tenant.UID, old.Value), session.Subject); err != nil {
			return err
		}
	}
	lastLogout, err := s.store.Get(r.Context(), storeKey("last-logout", tenant.Slug, session.Subject))
	if err != nil {
		return err
	}

	next.LastLogout = string(lastLogout)
	encoded, err := json.Marshal(next)
	if err != nil {
		return err
	}
	cookie.Value = rand.Text()
	key := storeKey("session", tenant.UID, cookie.Value)
	if err := s.store.Put(r.Context(), key, encoded, session.Expires); err != nil {
		return err
	}
	http.SetCookie(w, cookie)
	if hasChains {
		setChainCookie(w, tenant, next)
	}
	return nil
}

// overlapTime is how long a new session stays valid even if the same user replaces it.
const overlapTime = time.Minute

// retire ends a session that subject's new one replaces. Restored tabs log in at the same time, so requests
// with the cookie of a very young session can still be on their way.
func (s sessions) retire(ctx context.Context, key, subject string) error {
	stored, err := s.store.Get(ctx, key)
	if err != nil {
		return err
	}
	var old storedSession
	isSameUser := json.Unmarshal(stored, &old) == nil && old.Subject == subject
	until := old.Started.Add(overlapTime)
	inOverlap := time.Now().Before(until) && until.Before(old.Expires)
	if isSameUser && inOverlap {
		return s.store.Put(ctx, key, stored, until)
	}
	_, err = s.store.Take(ctx, key)
	return err
}

// endAll ends all sessions of a user. The record outlives every session that it ends.
func (s sessions) endAll(ctx context.Context, tenant, subject string) error {
	until := time.Now().Add(maxSessionLifetime)
	return s.store.Put(ctx, storeKey("last-logout", tenant, subject), []byte(rand.Text()), until)
}

// hasConsent reports whether the user has approved these scopes for the client during the session.
func (s sessions) hasConsent(ctx context.Context, session *Session, client *reader.Client, scopes []*reader.Scope) (bool, error) {
	for _, scope := range scopes {
		approved, err := s.store.Get(ctx, storeKey("consent", session.ID, client.UID, scope.Name))
		if approved == nil || err != nil {
			return false, err
		}
	}
	return true, nil
}

// saveConsent remembers approved scopes until the session ends.
func (s sessions) saveConsent(ctx context.Context, session *Session, client *reader.Client, scopes []*reader.Scope) error {
	for _, scope := range scopes {
		key := storeKey("consent", session.ID, client.UID, scope.Name)
		if err := s.store.Put(ctx, key, []byte("yes"), session.Expires); err != nil {
			return err
		}
	}
	return nil
}
