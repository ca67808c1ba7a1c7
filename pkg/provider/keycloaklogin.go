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
	if levels := essentialACR(form.Get("claims")); len(levels) > 0 {
		request.ACRValues, request.ACREssential = levels, true
	}
	request.Keycloak = map[string]string{}
	for _, name := range keycloakParameters {
		if form.Has(name) { // an empty kc_idp_hint turns off the realm's default identity provider
			request.Keycloak[name] = form.Get(name)
		}
	}
	return p.checkStoredSize(form, append([]string{"claims"}, keycloakParameters...)...)
}

// essentialACR returns the values that a claims parameter requires for the acr of the ID token (OpenID Connect Core
// section 5.5.1.1). It tolerates wrong types, such as a level that is a number, so that they drop no requirement.
func essentialACR(parameter string) (levels []string) {
	var request struct {
		IDToken struct{ ACR claims.Set } `json:"id_token"`
	}
	decoder := json.NewDecoder(strings.NewReader(parameter))
	decoder.UseNumber()
	if decoder.Decode(&request) != nil || request.IDToken.ACR.Text("essential") != "true" {
		return nil
	}
	for _, name := range []string{"value", "values"} {
		if value := request.IDToken.ACR[name]; value != nil {
			levels = append(levels, claims.Texts(value)...)
		}
	}
	return levels
}

// allowsACR reports whether an authentication of the given class may get a code.
func (a *authRequest) allowsACR(acr string) bool {
	isRequested := acr != "" && slices.Contains(a.ACRValues, acr)
	return isRequested || !a.ACREssential
}
