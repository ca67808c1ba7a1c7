package provider

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// receipt replaces a login in the store when a user with a session signs in or finishes it, so that a
// repeated request can get the same result. It has no field "until", so code that expects a login, including
// that of version 0.5.0, treats it as expired.
type receipt struct {
	SessionID string `json:"receipt_sid"`

	// Nonce is used to derive the next login's ID or the code, so that the store contains neither.
	Nonce string `json:"nonce"`

	// Finished is nil after a sign-in. Declined is set if the user did not allow access.
	Finished *authRequest `json:"finished,omitempty"`
	Declined bool         `json:"declined,omitempty"`
}

// maxSignIns limits the receipts that [Provider.Resume] follows. A login has several if the user changes accounts.
const maxSignIns = 5

// successor returns the secret that follows the login id: the ID of the next login, or the code. RFC 6749
// section 10.10 recommends at least 160 bits.
func (p *Provider) successor(id string, rc receipt) string {
	return p.derive("successor 1 "+rc.Nonce+" "+id) + p.derive("successor 2 "+rc.Nonce+" "+id)
}

// retire ends the login id, and returns invalid_grant if another request has already done so. It stores
// rc only if rc has a SessionID, because nothing else identifies the browser.
func (p *Provider) retire(ctx context.Context, id string, rc receipt) error {
	if rc.SessionID == "" {
		return p.consume(ctx, kindLogin, id)
	}
	g, err := p.read(ctx, kindLogin, id)
	if err != nil {
		return err
	}
	if rc.Finished != nil {
		g.Until = time.Now().Add(codeTime)
	}
	text, _ := json.Marshal(rc)
	first, err := p.swap(ctx, storeKey(ctx, kindLogin, id), g.stored, text, g.Until)
	if err == nil && !first {
		return because(oauth.InvalidGrant, "a concurrent request has used the login")
	}
	return err
}

// readReceipt returns the receipt of the login id, or [ErrNoLogin].
func (p *Provider) readReceipt(ctx context.Context, id string) (rc receipt, _ error) {
	text, err := p.options.Store.Get(ctx, storeKey(ctx, kindLogin, id))
	if err != nil {
		return rc, unavailable(ctx, err)
	}
	if json.Unmarshal(text, &rc) != nil || rc.SessionID == "" {
		return rc, ErrNoLogin
	}
	return rc, nil
}

// Resume handles a request for which [Provider.Login] returned [ErrNoLogin] because an earlier request had
// already used the login, as after a double click or with the back button. It works only for logins that had a
// SessionID. The sessionID must be that of the browser's current session, or empty if it has none.
// Set declined if the request is the user's refusal.
//
//   - If the login is waiting under a new ID, Resume returns it. For another session, it returns a copy without
//     a Subject, with which the user starts again.
//   - If the same session has just finished the login with the same decision, and the client has not redeemed
//     the code, Resume repeats the redirect and returns nil.
//   - Otherwise, it returns ErrNoLogin.
func (p *Provider) Resume(w http.ResponseWriter, r *http.Request, sessionID string, declined bool) (*Login, error) {
	ctx, id := r.Context(), r.FormValue("id")
	for range maxSignIns {
		rc, err := p.readReceipt(ctx, id)
		if err != nil {
			return nil, pageError(err)
		}
		if rc.Finished != nil {
			return nil, pageError(p.repeat(w, r, id, rc, sessionID, declined))
		}

		id = p.successor(id, rc)
		g, c, err := p.get(ctx, kindLogin, id)
		if errors.Is(err, oauth.InvalidGrant) {
			continue
		}
		if err == nil && rc.SessionID != sessionID { // the sender may be an attacker who started the login
			id = rand.Text()
			new(Login).copyUser(g)
			err = p.put(ctx, kindLogin, id, g)
		}
		if err != nil {
			return nil, pageError(err)
		}
		return newLogin(id, c, g), nil
	}
	return nil, ErrNoLogin
}

// repeat sends the response that finished the login id again. It writes nothing if it returns an error.
func (p *Provider) repeat(w http.ResponseWriter, r *http.Request, id string, rc receipt, sessionID string, declined bool) error {
	isSameDecision := rc.SessionID == sessionID && rc.Declined == declined
	switch {
	case rc.Finished == nil || !isSameDecision:
		return ErrNoLogin
	case rc.Finished.Device != "":
		p.showDeviceResult(w, r, declined)
	case declined:
		p.respond(w, r, rc.Finished, url.Values{"error": {string(oauth.AccessDenied)}})
	default:
		code := p.successor(id, rc)
		_, c, err := p.get(r.Context(), kindCode, code)
		if err != nil {
			return err
		}
		if p.checkRedirect(w, r, c, rc.Finished.RedirectURI) {
			p.respond(w, r, rc.Finished, url.Values{"code": {code}})
		}
	}
	return nil
}

// repeatOrRefuse responds to a request that could not finish l, perhaps because a concurrent one did.
func (p *Provider) repeatOrRefuse(w http.ResponseWriter, r *http.Request, l *Login, declined bool, err error) {
	if errors.Is(err, oauth.InvalidGrant) {
		rc, readErr := p.readReceipt(r.Context(), l.ID)
		if readErr == nil && p.repeat(w, r, l.ID, rc, l.SessionID, declined) == nil {
			return
		}
	}
	p.refuse(w, r, err)
}
