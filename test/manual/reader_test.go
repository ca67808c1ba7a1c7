//go:build integration

package manual_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// scopesOf returns a client and its scopes from one consistent state. View calls the
// function again if the files change while it runs.
func scopesOf(files *reader.Reader, tenant, id string) (client *reader.Client, scopes []*reader.Scope, err error) {
	_, err = files.View(func(v *reader.View) (err error) {
		if client, err = v.Client(tenant, id); err != nil {
			return err // for example, reader.ErrNotFound
		}
		scopes = nil
		for _, name := range client.Scopes {
			s, err := v.Scope(tenant, name)
			if err != nil {
				return err
			}
			scopes = append(scopes, s)
		}
		return nil
	})
	return client, scopes, err
}

// follow calls load once, and again after every change, until ctx is canceled.
func follow(ctx context.Context, files *reader.Reader, load func(*reader.View) error) error {
	for {
		moment, err := files.View(load)
		if err != nil {
			return err
		}
		if _, err := files.Changed(ctx, moment); err != nil {
			return err
		}
	}
}

// authenticate checks the Basic credentials of a token request. It returns the client and
// the lifetime of its access tokens. Use files.Issuer(r.Host, r.URL.Path) to find the tenant.
func authenticate(files *reader.Cache, slug string, r *http.Request) (*reader.Client, time.Duration, error) {
	// Clients form-encode both values (RFC 6749 section 2.3.1).
	encodedID, encodedSecret, _ := r.BasicAuth()
	id, idErr := url.QueryUnescape(encodedID)
	secret, secretErr := url.QueryUnescape(encodedSecret)
	if idErr != nil || secretErr != nil {
		return nil, 0, errors.New("malformed credentials")
	}

	client, tenant, err := files.Usable(slug, id)
	if err != nil {
		return nil, 0, err // for example, reader.ErrNotFound, ErrDisabled or ErrSuspended
	}
	if !client.CheckSecret([]byte(secret), time.Now()) {
		return nil, 0, errors.New("wrong client secret")
	}
	if needs := client.Requirements(); len(needs) > 0 {
		return nil, 0, errors.New("this server does not implement " + needs[0].Field)
	}
	access, _, _ := client.Lifetimes(tenant)
	return client, access, nil
}

// authorize validates an authorization request (RFC 6749 section 4.1.1) before the login page
// is shown. An error may be sent to the redirect URI only if redirect is true.
func authorize(files *reader.Cache, slug string, request url.Values) (client *reader.Client, redirect bool, err error) {
	client, _, err = files.Usable(slug, request.Get("client_id"))
	if err != nil {
		return nil, false, err
	}
	if !client.AllowsRedirect(request.Get("redirect_uri")) {
		return nil, false, errors.New("this redirect_uri is not registered")
	}

	challenge, method := request.Get("code_challenge"), request.Get("code_challenge_method")
	switch {
	case !slices.Contains(client.ResponseTypes, request.Get("response_type")):
		return nil, true, errors.New("unsupported_response_type")
	case challenge == "" && client.RequirePKCE, challenge != "" && method != "S256":
		return nil, true, errors.New("invalid_request")
	}
	for _, scope := range strings.Fields(request.Get("scope")) {
		if !slices.Contains(client.Scopes, scope) {
			return nil, true, errors.New("invalid_scope")
		}
	}
	return client, true, nil
}

// openSettings calls use with each secret in the settings of a tenant. clusterKey is the
// content of cluster.key in the node's data directory.
func openSettings(t *reader.Tenant, clusterKey []byte, use func(path []string, secret []byte)) error {
	ring, err := pki.ParseKeyring(clusterKey)
	if err != nil {
		return err
	}
	for _, s := range store.SettingSecrets(t.Raw) {
		label := append([]string{"cpctl setting", t.Slug, ""}, s.Path...) // for a client's settings, use its ID instead of ""
		secret, err := ring.Open(s.Value, label...)
		if err != nil {
			return err
		}
		use(s.Path, secret)
	}
	return nil
}
