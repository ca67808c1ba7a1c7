//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cpctl/cpctl/adapter/zitadel"
	"github.com/cpctl/cpctl/pkg/reader"
)

// sessionLifetime is how long a user stays logged in.
const sessionLifetime = 12 * time.Hour

// sessions keeps browser sessions in the provider's store, so that all replicas share them.
type sessions struct{ store zitadel.Store }

// loginSession is a user's login at one tenant in one browser.
type loginSession struct {
	ID       string // not secret: ID tokens contain it as sid
	Subject  string
	AuthTime time.Time

	// LastLogout identifies the user's most recent logout before this session started. A store
	// cannot list a user's sessions, so a logout ends them by storing a different value.
	LastLogout string
}

func (s *loginSession) expiry() time.Time { return s.AuthTime.Add(sessionLifetime) }

// storeKey hashes its parts, so that the store's keys do not reveal cookies.
func storeKey(kind string, parts ...string) string {
	return fmt.Sprintf("%s/%x", kind, sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// sessionCookie returns the tenant's cookie without a value. Several tenants can share a host.
func sessionCookie(tenant *reader.Tenant) *http.Cookie {
	cookie := &http.Cookie{Name: "session-" + tenant.Slug, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if strings.HasPrefix(strings.ToLower(tenant.Issuer), "https:") {
		cookie.Name, cookie.Secure = "__Host-"+cookie.Name, true // the prefix keeps other subdomains from setting it
	}
	return cookie
}

// current returns the browser's session, or nil if it has none.
func (s sessions) current(r *http.Request, tenant *reader.Tenant) (*loginSession, error) {
	cookie, err := r.Cookie(sessionCookie(tenant).Name)
	if err != nil {
		return nil, nil
	}
	stored, err := s.store.Get(r.Context(), storeKey("session", tenant.UID, cookie.Value))
	if stored == nil || err != nil {
		return nil, err
	}
	var session loginSession
	if err := json.Unmarshal(stored, &session); err != nil {
		return nil, err
	}

	lastLogout, err := s.store.Get(r.Context(), storeKey("last-logout", tenant.Slug, session.Subject))
	loggedOut := lastLogout != nil && string(lastLogout) != session.LastLogout
	if loggedOut || err != nil {
		return nil, err
	}
	return &session, nil
}

// start replaces the browser's session with a new one for a user who has just authenticated.
func (s sessions) start(w http.ResponseWriter, r *http.Request, tenant *reader.Tenant, subject string) (*loginSession, error) {
	cookie := sessionCookie(tenant)
	if old, err := r.Cookie(cookie.Name); err == nil {
		if _, err := s.store.Take(r.Context(), storeKey("session", tenant.UID, old.Value)); err != nil {
			return nil, err
		}
	}
	lastLogout, err := s.store.Get(r.Context(), storeKey("last-logout", tenant.Slug, subject))
	if err != nil {
		return nil, err
	}

	session := &loginSession{ID: rand.Text(), Subject: subject, AuthTime: time.Now(), LastLogout: string(lastLogout)}
	encoded, err := json.Marshal(session)
	if err != nil {
		return nil, err
	}
	cookie.Value = rand.Text()
	if err := s.store.Put(r.Context(), storeKey("session", tenant.UID, cookie.Value), encoded, session.expiry()); err != nil {
		return nil, err
	}
	http.SetCookie(w, cookie)
	return session, nil
}

// endAll ends all sessions of a user. The record outlives every session that it ends.
func (s sessions) endAll(ctx context.Context, tenant, subject string) error {
	return s.store.Put(ctx, storeKey("last-logout", tenant, subject), []byte(rand.Text()), time.Now().Add(sessionLifetime))
}

// hasConsent reports whether the user has approved these scopes for the client during the session.
func (s sessions) hasConsent(ctx context.Context, session *loginSession, client *reader.Client, scopes []*reader.Scope) (bool, error) {
	for _, scope := range scopes {
		approved, err := s.store.Get(ctx, storeKey("consent", session.ID, client.UID, scope.Name))
		if approved == nil || err != nil {
			return false, err
		}
	}
	return true, nil
}

// saveConsent remembers approved scopes until the session ends.
func (s sessions) saveConsent(ctx context.Context, session *loginSession, client *reader.Client, scopes []*reader.Scope) error {
	for _, scope := range scopes {
		if err := s.store.Put(ctx, storeKey("consent", session.ID, client.UID, scope.Name), []byte("yes"), session.expiry()); err != nil {
			return err
		}
	}
	return nil
}
