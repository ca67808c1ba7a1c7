package public

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/pkg/store"
)

// registration is a request to register a client, or to change one.
type registration struct {
	sent   jsonObject
	patch  jsonObject    // the request as a patch to the client document
	client *store.Client // the client that results from the patch

	// noScopeErr is set if the request names scopes and none of them is allowed. A client that is left
	// without scopes for this reason could not log in.
	noScopeErr error
}

// read parses a registration request and validates it like any other client of the tenant. current
// is the client to update, or nil for a new client. allowMachine is true if the client may have the
// client_credentials grant.
func (h *Handler) read(r *http.Request, img *store.Image, t *store.Tenant, current *store.Client,
	allowMachine bool) (*registration, error) {
	// 1. Parse the body.
	body, err := io.ReadAll(r.Body)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, newRefusal(http.StatusRequestEntityTooLarge, "invalid_client_metadata", "the request is too large")
	case err != nil:
		return nil, invalid("the request body is incomplete")
	}
	h.validationSlots <- struct{}{}
	defer func() { <-h.validationSlots }()
	reg := new(registration)
	body, err = text.Decode(body) // a body that comes from a file may have a byte order mark
	if err != nil || json.Unmarshal(body, &reg.sent) != nil || reg.sent == nil {
		return nil, invalid("the request body must be a JSON object")
	}

	// 2. Build the patch.
	reg.patch = patchOf(reg.sent)
	if current != nil {
		reg.patch = replacementPatch(reg.patch, current)
	}
	reg.detectNativeApp()
	reg.dropExtraGrants(t.OAuthPolicy.GrantTypesAllowed, allowMachine)
	if err := reg.chooseScopes(registrationScopes(img, t)); err != nil {
		return nil, err
	}

	// 3. Validate the resulting client.
	if err := reg.complete(t, current); err != nil {
		return nil, err
	}
	if err := checkFetchedURLs(reg.client); err != nil {
		return nil, err
	}

	// 4. Keep only what the tenant's server offers.
	if err := reg.limitToOffers(metadataFor(img, t), current); err != nil {
		return nil, err
	}
	return reg, reg.complete(t, current)
}

// complete applies the patch, and checks the resulting client against the tenant's policy.
func (reg *registration) complete(t *store.Tenant, current *store.Client) (err error) {
	id := "new"
	if current != nil {
		id = current.ClientID
	}
	reg.client, err = store.CompleteClient(current, t.Slug, id, encode(reg.patch))
	if err != nil {
		return err
	}
	return store.CheckClientPolicy(reg.client, t)
}

// dropExtraGrants removes the grant and response types that the client cannot have (RFC 7591 section
// 3.2.1), because many programs send one fixed list to every server. If nothing usable would remain,
// it leaves the list as it is, so that validation explains what is wrong.
func (reg *registration) dropExtraGrants(allowed []string, allowMachine bool) {
	var responses, requested, grants []string
	if json.Unmarshal(reg.patch["response_types"], &responses) == nil && slices.Contains(responses, "code") {
		reg.patch["response_types"] = encode([]string{"code"})
	}
	if json.Unmarshal(reg.patch["grant_types"], &requested) != nil {
		return
	}

	allowMachine = allowMachine && reg.text("token_endpoint_auth_method") != store.AuthNone
	for _, grant := range requested {
		usable := slices.Contains(allowed, grant) && (allowMachine || grant != store.GrantClientCredentials)
		if usable && !slices.Contains(grants, grant) {
			grants = append(grants, grant)
		}
	}
	if len(grants) == len(requested) || !canGetFirstToken(grants) {
		return
	}
	reg.patch["grant_types"] = encode(grants)
	if !slices.Contains(grants, store.GrantAuthorizationCode) {
		reg.patch["response_types"] = null
	}
}

// canGetFirstToken reports whether there is a grant type other than refresh_token.
func canGetFirstToken(grants []string) bool {
	return slices.ContainsFunc(grants, func(grant string) bool { return grant != store.GrantRefreshToken })
}

// chooseScopes gives the client the allowed scopes that it requests, or all of them if it requests
// none. So does an MCP client that requests only offline_access, or falls back to the scopes of OpenID
// Connect if those are not allowed.
func (reg *registration) chooseScopes(allowed []string) error {
	var scope string
	if raw := reg.sent[scopeName]; !isEmpty(raw) && json.Unmarshal(raw, &scope) != nil {
		return invalid("scope: must be a string")
	}

	scopes := allowed
	if requested := strings.Fields(scope); len(requested) > 0 {
		scopes = slices.DeleteFunc(slices.Clone(allowed), func(s string) bool { return !slices.Contains(requested, s) })
		useless := len(scopes) == 0 || slices.Equal(scopes, []string{"offline_access"})
		onlyOffline := slices.Equal(requested, []string{"offline_access"})
		fellBackToOIDC := useless && slices.Contains(requested, "openid")
		if onlyOffline || fellBackToOIDC {
			scopes = allowed
		}
		if len(scopes) == 0 {
			choices := cmp.Or(strings.Join(allowed, " "), "none")
			reg.noScopeErr = invalid("scope: none of the requested scopes is available to self-registered clients (available: " + choices + ")")
		}
	}
	reg.patch[scopesName] = encode(scopes)
	return nil
}

// checkFetchedURLs rejects http URLs in the fields that an authorization server sends requests to.
// Operators may use such URLs, but an anonymous caller could use one to make the server connect to
// a local port (SSRF).
func checkFetchedURLs(c *store.Client) error {
	for _, called := range []struct {
		name string
		uris []string
	}{
		{"jwks_uri", []string{c.JWKSURI}},
		{"sector_identifier_uri", []string{c.SectorIdentifierURI}},
		{"request_uris", c.RequestURIs},
		{"backchannel_logout_uri", []string{c.BackchannelLogoutURI}},
		{"backchannel_client_notification_endpoint", []string{c.BackchannelClientNotificationEndpoint}},
	} {
		if slices.ContainsFunc(called.uris, func(uri string) bool { return strings.HasPrefix(uri, "http:") }) {
			return invalid(called.name + ": must use https")
		}
	}
	return nil
}

// text returns the value of a string field, or "" if the field is missing or not a string.
func (reg *registration) text(name string) (text string) {
	_ = json.Unmarshal(reg.sent[name], &text) // leaves text empty on error
	return text
}

// usesClientCredentials reports whether the client can get tokens without a user. Anonymous callers
// must not register such a client: it would gain access to any service that only checks token
// signatures.
func (reg *registration) usesClientCredentials() bool {
	return slices.Contains(reg.client.GrantTypes, store.GrantClientCredentials)
}

// id derives the ID of a public client by hashing the tenant and the request. Identical
// registrations therefore map to the same client on every node and at any time.
func (reg *registration) id(tenant string) string {
	sent := jsonObject{}
	maps.Copy(sent, reg.sent)
	sent["redirect_uris"] = reg.patch["redirect_uris"]
	sum := sha256.Sum256(append([]byte(tenant+"\n"), encode(sent)...))
	return "reg-" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:20]))
}
