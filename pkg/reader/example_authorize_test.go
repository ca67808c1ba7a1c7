//go:build linux || darwin

package reader_test

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/reader"
)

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

// An authorization endpoint checks the client and its redirect URI before anything else.
func Example_authorize() {
	_, files, _, stop := exampleMember(
		&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"},
		&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web",
			Patch: []byte(`{"token_endpoint_auth_method": "none", "redirect_uris": ["https://app.acme.example/cb"]}`)},
	)
	defer stop()

	for _, change := range []string{
		"scope=openid",
		"client_id=nobody",
		"redirect_uri=https://app.acme.example/cb/",
		"response_type=token",
		"code_challenge=",
		"code_challenge_method=plain",
		"scope=openid nothing",
	} {
		request := url.Values{
			"client_id":             {"web"},
			"redirect_uri":          {"https://app.acme.example/cb"},
			"response_type":         {"code"},
			"code_challenge":        {"E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"},
			"code_challenge_method": {"S256"},
		}
		name, value, _ := strings.Cut(change, "=")
		request.Set(name, value)

		client, redirect, err := authorize(files, "acme", request)
		switch {
		case err == nil:
			fmt.Printf("%s: show the login page for %s\n", change, client.ClientID)
		case redirect:
			fmt.Printf("%s: redirect with %v\n", change, err)
		default:
			fmt.Printf("%s: show an error page\n", change)
		}
	}
	// Output:
	// scope=openid: show the login page for web
	// client_id=nobody: show an error page
	// redirect_uri=https://app.acme.example/cb/: show an error page
	// response_type=token: redirect with unsupported_response_type
	// code_challenge=: redirect with invalid_request
	// code_challenge_method=plain: redirect with invalid_request
	// scope=openid nothing: redirect with invalid_scope
}
