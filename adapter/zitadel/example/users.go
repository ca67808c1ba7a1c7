//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// This file stands in for your user database. Every name is a user, and nobody has a password.

// checksPasswords allows -listen on addresses other than loopback. Set it once authenticate does.
const checksPasswords = false

// authenticate returns the ID of the user that the login form identifies, or "" if it identifies none.
func authenticate(r *http.Request, tenant string) (subject string, err error) {
	name := strings.TrimSpace(r.PostFormValue("name"))
	if !utf8.ValidString(name) || utf8.RuneCountInString(name) > 100 || strings.ContainsFunc(name, unicode.IsControl) {
		return "", nil
	}
	return name, nil
}

// claims returns a user's claims (OpenID Connect Core section 5.1). Return zitadel.ErrNoUser for a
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
