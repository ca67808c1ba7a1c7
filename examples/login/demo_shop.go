//go:build linux || darwin

package main

import (
	"crypto/rand"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/pkg/provider/server"
)

// shop is a relying party that lets users log in with either tenant. It uses only standard OpenID
// Connect and nothing specific to cpctl.
type shop struct {
	*http.ServeMux
	address string
	tenants []*seller

	mu       sync.Mutex
	sessions map[string]*session // by cookie
}

// seller is a tenant in which the shop is registered as a client.
type seller struct {
	Slug, Name     string
	issuer, secret string
}

// session is the state of one browser session.
type session struct {
	Seller          *seller
	state, verifier string // set while a login is in progress

	Name, Key, Alg string // set after the login
	idToken        string
}

var (
	//go:embed demo_logo.svg
	logo []byte
	//go:embed demo_shop.html
	shopHTML string
)

var shopPages = template.Must(template.New("").Parse(shopHTML))

// show renders one of the shop's pages in the provider's style.
func show(w http.ResponseWriter, status int, name string, data any) {
	var body strings.Builder
	if err := shopPages.ExecuteTemplate(&body, name, data); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	server.WritePage(w, status, "The Shop", template.HTML(body.String()))
}

func newShop(address string) *shop {
	s := &shop{ServeMux: http.NewServeMux(), address: address, sessions: map[string]*session{}}
	s.HandleFunc("GET /{$}", s.home)
	s.HandleFunc("GET /login", s.login)
	s.HandleFunc("GET /callback", s.callback)
	s.HandleFunc("GET /logout", s.logout)
	s.HandleFunc("GET /logo.svg", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "image/svg+xml")
		w.Write(logo)
	})
	return s
}

const cookieName = "shop"

// session returns the request's session, or an empty session if there is none.
func (s *shop) session(r *http.Request) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, err := r.Cookie(cookieName); err == nil && s.sessions[c.Value] != nil {
		return s.sessions[c.Value]
	}
	return &session{}
}

// begin sets a new session cookie, replacing any existing session.
func (s *shop) begin(w http.ResponseWriter, r *http.Request, next *session) {
	id := rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, err := r.Cookie(cookieName); err == nil {
		delete(s.sessions, c.Value)
	}
	s.sessions[id] = next
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: id, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func (s *shop) home(w http.ResponseWriter, r *http.Request) {
	if current := s.session(r); current.Name != "" {
		show(w, http.StatusOK, "account", current)
		return
	}
	show(w, http.StatusOK, "home", s.tenants)
}

// client discovers a seller's OpenID provider and returns the shop's OAuth configuration for it.
func (s *shop) client(r *http.Request, t *seller) (*oauth2.Config, *oidc.Provider, error) {
	p, err := oidc.NewProvider(r.Context(), t.issuer)
	if err != nil {
		return nil, nil, err
	}
	endpoint := p.Endpoint()
	if t.secret == "" { // a public client sends only its ID
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{
		ClientID: "shop", ClientSecret: t.secret, Endpoint: endpoint, RedirectURL: s.address + "/callback",
		Scopes: []string{"openid", "profile", "orders:read"},
	}, p, nil
}

func (s *shop) login(w http.ResponseWriter, r *http.Request) {
	for _, t := range s.tenants {
		if t.Slug != r.FormValue("at") {
			continue
		}
		client, _, err := s.client(r, t)
		if err != nil {
			s.fail(w, err)
			return
		}
		next := &session{Seller: t, state: rand.Text(), verifier: oauth2.GenerateVerifier()}
		s.begin(w, r, next)
		http.Redirect(w, r, client.AuthCodeURL(next.state, oauth2.S256ChallengeOption(next.verifier)), http.StatusSeeOther)
		return
	}
	http.NotFound(w, r)
}

// callback handles the redirect from the provider after the login.
func (s *shop) callback(w http.ResponseWriter, r *http.Request) {
	pending := s.session(r)
	if pending.state == "" || r.FormValue("state") != pending.state || r.FormValue("iss") != pending.Seller.issuer {
		s.fail(w, errors.New("this login was not started in this browser session"))
		return
	}
	if reason := r.FormValue("error"); reason != "" {
		s.fail(w, errors.New("the provider returned an error: "+reason))
		return
	}
	next, err := s.redeem(r, pending)
	if err != nil {
		s.fail(w, err)
		return
	}
	s.begin(w, r, next)
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

// redeem exchanges the authorization code for tokens and verifies the ID token with the tenant's keys.
func (s *shop) redeem(r *http.Request, pending *session) (*session, error) {
	client, provider, err := s.client(r, pending.Seller)
	if err != nil {
		return nil, err
	}
	token, err := client.Exchange(r.Context(), r.FormValue("code"), oauth2.VerifierOption(pending.verifier))
	if err != nil {
		return nil, err
	}
	next := &session{Seller: pending.Seller}
	next.idToken, _ = token.Extra("id_token").(string)
	verifier := provider.VerifierContext(r.Context(), &oidc.Config{ClientID: client.ClientID})
	if _, err := verifier.Verify(r.Context(), next.idToken); err != nil {
		return nil, err
	}
	info, err := provider.UserInfo(r.Context(), client.TokenSource(r.Context(), token))
	if err != nil {
		return nil, err
	}
	var user struct{ Name string }
	if err := info.Claims(&user); err != nil {
		return nil, err
	}
	next.Name = user.Name
	next.Key, next.Alg = signedWith(next.idToken)
	return next, nil
}

// signedWith returns the key ID and algorithm from the header of a verified token.
func signedWith(token string) (kid, alg string) {
	head, _, _ := strings.Cut(token, ".")
	text, _ := base64.RawURLEncoding.DecodeString(head)
	var header struct{ Kid, Alg string }
	json.Unmarshal(text, &header)
	return header.Kid, header.Alg
}

func (s *shop) logout(w http.ResponseWriter, r *http.Request) {
	old := s.session(r)
	s.begin(w, r, &session{})
	if old.Name == "" {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	http.Redirect(w, r, old.Seller.issuer+"/end_session?"+url.Values{
		"id_token_hint": {old.idToken}, "post_logout_redirect_uri": {s.address + "/"},
	}.Encode(), http.StatusSeeOther)
}

func (s *shop) fail(w http.ResponseWriter, err error) {
	show(w, http.StatusBadGateway, "failed", err.Error())
}
