//go:build linux || darwin

package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/server"
)

// This file stands in for your user database. Every name is a user, and nobody has a password.

// checksPasswords allows -listen on addresses other than loopback. Set it once authenticate does.
const checksPasswords = false

// authenticate shows the login form, and returns a session for the user that the submitted form identifies.
func authenticate(w http.ResponseWriter, r *http.Request, login *provider.Login) (*server.Session, error) {
	name := strings.TrimSpace(r.PostFormValue("name"))
	if name != "" && utf8.ValidString(name) && utf8.RuneCountInString(name) <= 100 && !strings.ContainsFunc(name, unicode.IsControl) {
		return &server.Session{Subject: name, AuthTime: time.Now()}, nil
	}
	var form strings.Builder
	if err := loginForm.Execute(&form, login); err != nil {
		return nil, err
	}
	server.WritePage(w, http.StatusOK, "Log in", template.HTML(form.String()))
	return nil, nil
}

var loginForm = template.Must(template.New("").Parse(`<main>
<h1>Log in</h1>
<p class="soft">Log in at {{or .Tenant.DisplayName .Tenant.Slug}} to continue to
<bdi>{{or .Client.ClientName .Client.ClientID}}</bdi>{{if .Client.Registered}} (unverified){{end}}.</p>
<form method="post">
<label for="name">Your name</label>
<input id="name" name="name" value="{{.LoginHint}}" required maxlength="100" autocomplete="username" autocapitalize="none" spellcheck="false" autofocus
 aria-describedby="example">
<button>Continue</button>
</form>
</main>
<footer id="example"><p>This is an example. Enter any name; no password is needed.</p></footer>
`))

// claims returns a user's claims (OpenID Connect Core section 5.1). Return provider.ErrNoUser for a
// user who has been deleted or locked, which revokes the user's tokens.
func claims(_ context.Context, tenant, subject string) (map[string]any, error) {
	digest := sha256.Sum256([]byte(subject))
	account := fmt.Sprintf("user-%x", digest[:4])
	site := "https://" + tenant + ".example/" + account
	return map[string]any{
		"name": subject, "preferred_username": subject, "nickname": subject,
		"given_name": subject, "middle_name": "E.", "family_name": "Example",
		"profile": site, "website": site, "picture": site + ".png",
		"gender": "unspecified", "birthdate": "2000-01-01", "zoneinfo": "Etc/UTC", "locale": "en-US",
		"updated_at": time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Unix(),

		"email": account + "@" + tenant + ".example", "email_verified": false,
		"phone_number": "+12025550100", "phone_number_verified": false,
		"address": map[string]any{"street_address": "1 Example Street", "locality": "Example City", "postal_code": "00000", "country": "US"},
	}, nil
}
