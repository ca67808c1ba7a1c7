package provider

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/claims"
)

// keycloakParameters are the parameters of an authorization request that become Login.KeycloakParameters.
var keycloakParameters = []string{"kc_action", "kc_idp_hint", "ui_locales"}

// readKeycloakOptions copies the options of a login that count only in Keycloak mode from form to request.
func (p *Provider) readKeycloakOptions(request *authRequest, form url.Values) error {
	// Voluntary levels are not added to acr_values, because Keycloak chooses the lowest of the requested levels.
	levels, essential := requestedACR(form.Get("claims"))
	hasACRValues := strings.TrimSpace(form.Get("acr_values")) != ""
	if len(levels) > 0 && (essential || !hasACRValues) {
		request.ACRValues, request.ACREssential = levels, essential
	}
	request.Keycloak = map[string]string{}
	for _, name := range keycloakParameters {
		if form.Has(name) { // an empty kc_idp_hint turns off the realm's default identity provider
			request.Keycloak[name] = form.Get(name)
		}
	}
	return checkStoredSize(form, append([]string{"claims"}, keycloakParameters...)...)
}

// requestedACR returns the values that a claims parameter requests for the acr of the ID token (OpenID Connect Core
// section 5.5.1.1). It tolerates wrong types, such as a level that is a number, so that they drop no requirement.
func requestedACR(parameter string) (levels []string, essential bool) {
	var request struct {
		IDToken struct{ ACR claims.Set } `json:"id_token"`
	}
	decoder := json.NewDecoder(strings.NewReader(parameter))
	decoder.UseNumber()
	if decoder.Decode(&request) != nil {
		return nil, false
	}
	for _, name := range []string{"value", "values"} {
		if value := request.IDToken.ACR[name]; value != nil {
			levels = append(levels, claims.Texts(value)...)
		}
	}
	if request.IDToken.ACR.Text("essential") == "true" {
		return levels, true
	}
	return slices.DeleteFunc(levels, func(level string) bool { return level == "" }), false
}

// allowsACR reports whether an authentication of the given class may get a code.
func (a *authRequest) allowsACR(acr string) bool {
	isRequested := acr != "" && slices.Contains(a.ACRValues, acr)
	return isRequested || !a.ACREssential
}
