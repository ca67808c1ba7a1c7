package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

const grantCIBA = "urn:openid:params:grant-type:ciba"

// unsupportedGrants explains the grant types that cpctl does not allow. "hybrid" is IdentityServer's.
var unsupportedGrants = map[string]string{
	"implicit": "the implicit grant is not supported (RFC 9700); use authorization_code with PKCE",
	"hybrid":   "the hybrid flow is not supported (RFC 9700); use authorization_code with PKCE",
	"password": "the password grant is not supported (RFC 9700); use authorization_code",
}

// addGrant adds a grant type. It compares only the end of the name, because servers add prefixes such
// as OIDC_GRANT_TYPE_ and omit the URN.
func (o *Object) addGrant(name string) error {
	spec, _ := fields.Lookup(kinds.Client, "grant_types")
	for _, grant := range slices.Concat(spec.Values, sortedKeys(unsupportedGrants)) {
		shortName := grant[strings.LastIndexByte(grant, ':')+1:]
		if !strings.HasSuffix(normalize(name), normalize(shortName)) {
			continue
		}
		if reason := unsupportedGrants[grant]; reason != "" {
			o.usedImplicit = o.usedImplicit || grant == "implicit"
			return errors.New(reason)
		}
		o.add("grant_types", grant)
		return nil
	}
	return fmt.Errorf("the grant type %s is not supported", name)
}

func (o *Object) hasGrant(grant string) bool { return slices.Contains(o.list("grant_types"), grant) }

// logsInUsers reports whether the client has a grant that involves a user's login.
func (o *Object) logsInUsers() bool {
	return o.hasGrant(store.GrantAuthorizationCode) || o.hasGrant(store.GrantDeviceCode) || o.hasGrant(grantCIBA)
}

// actsForOthers reports whether the client can get tokens whose subject is not the client itself.
func (o *Object) actsForOthers() bool { return o.logsInUsers() || o.hasGrant(store.GrantTokenExchange) }

func (o *Object) authMethod() string { return textOf(o.target["token_endpoint_auth_method"]) }

func (o *Object) authenticatesWithSecret() bool {
	return strings.HasPrefix(o.authMethod(), "client_secret_")
}

// finishClient resolves what depends on several fields, after the rules have been applied.
func (o *Object) finishClient() {
	maps.DeleteFunc(o.target, func(field string, value any) bool { // inherited from the tenant
		return strings.HasSuffix(field, "_ttl") && value == o.tenant.target["token_policy."+field]
	})
	o.target["token_endpoint_auth_method"] = cmp.Or(o.authMethod(), store.AuthSecretBasic)

	o.finishID()
	o.disableIfUAADeletes()
	o.finishGrants()
	o.finishAuthMethod()
	o.finishRedirects()
	o.finishRefreshLifetime("")

	o.add("scopes", o.list("default_scopes")...)
	o.dropReservedSettings()
	o.finishKeycloakService()
	o.finishKeycloakVisibleRoles()
	o.finishKeycloakAudiences()
	if len(o.list("scopes")) == 0 && o.logsInUsers() {
		o.note("scopes", Changed, rules.Breaking, "the source lists no scopes, so the client can request none; add the ones that it needs")
	}
}

// dropReservedSettings keeps free-form metadata, which granted nothing at the old server, from giving a client
// roles, claims or audiences.
func (o *Object) dropReservedSettings() {
	settings, _ := o.target["settings"].(map[string]any)
	for _, key := range sortedKeys(settings) {
		if strings.HasPrefix(key, loginrules.SettingPrefix) {
			delete(settings, key)
			o.note(key, NotImported, rules.Notice, "this name is reserved in `settings`")
		}
	}
}

// addSetting adds or replaces one of a client's settings, unless that would make them invalid. Validation would
// then drop them all, including the withheld scopes.
func (o *Object) addSetting(key string, value any) {
	existing, _ := o.target["settings"].(map[string]any)
	settings := map[string]any{}
	maps.Copy(settings, existing)
	settings[key] = value
	if err := checkSettings(settings); err != nil {
		o.note("settings."+key, NotImported, rules.Decision, "it is incomplete, so write it by hand: %v", err)
		return
	}
	o.target["settings"] = settings
}

// checkSettings returns the first reason why a client cannot have these settings.
func checkSettings(settings map[string]any) error {
	manifest := map[string]any{"grant_types": []string{store.GrantClientCredentials}, "settings": settings}
	_, err := store.CompleteClient(nil, "sample", "sample", encode(manifest))
	if invalid, ok := errors.AsType[*store.Error](err); ok && len(invalid.Fields) > 0 {
		return fmt.Errorf("%s %s", invalid.Fields[0].Path, invalid.Fields[0].Message)
	}
	return err
}

// finishID names the object. A client without an ID gets one that is derived from its name.
func (o *Object) finishID() {
	if name := textOf(o.target["client_name"]); o.target["client_id"] == nil && name != "" {
		o.target["client_id"] = hostLabel(name)
		o.note("client_id", Changed, rules.Breaking, "the source has no ID, so it is derived from the name; replace it with the real one")
	}
	if id := textOf(o.target["client_id"]); id != "" {
		o.Ref.Name = id
		o.Name = o.Ref.String()
	}
	if reason := o.whyMissing("client_name"); o.Ref.Name == "" && reason != "" {
		o.reject("has no ID and no usable name (%s)", reason)
	}
	if err := store.CheckClientID(o.Ref.Name); err != nil {
		o.reject("%v; change it in the file and in the application", err)
	}
}

// finishGrants removes the grant types that the client cannot use.
func (o *Object) finishGrants() {
	if o.authMethod() == store.AuthNone && o.hasGrant(store.GrantClientCredentials) {
		o.remove("grant_types", store.GrantClientCredentials)
		o.note("client_credentials", NotImported, rules.Notice, "a public client cannot use this grant (RFC 6749 section 4.4)")
	}
	hasOtherGrant := slices.ContainsFunc(o.list("grant_types"), func(grant string) bool {
		return grant == store.GrantClientCredentials || strings.HasPrefix(grant, "urn:")
	})
	if hasOtherGrant && o.hasGrant(store.GrantAuthorizationCode) && len(o.list("redirect_uris")) == 0 {
		o.remove("grant_types", store.GrantAuthorizationCode)
		o.note("authorization_code", NotImported, rules.Notice, "this grant requires a redirect URI")
	}
	if !o.logsInUsers() {
		o.remove("grant_types", store.GrantRefreshToken)
	}
	if len(o.list("grant_types")) > 0 {
		return
	}

	if o.mayIntrospect() && o.hasSecret() {
		o.target["grant_types"] = []string{}
		o.note("grant_types", Changed, rules.Breaking, "the client has none, so it can only introspect tokens; its ID must be in the `audience` of the clients that call it")
		return
	}
	if !o.usedImplicit {
		o.reject("%s", cmp.Or(o.whyMissing("grant_types"), "has no grant type, so it cannot get tokens"))
		return
	}
	o.add("grant_types", store.GrantAuthorizationCode)
	if o.authenticatesWithSecret() && !o.hasSecret() {
		o.target["token_endpoint_auth_method"] = store.AuthNone
		o.note("implicit", Changed, rules.Decision, "the client needed no secret, so it is now public; give it a secret if it has a backend")
	}
}

// mayIntrospect reports whether a client looks like that of an API, which has credentials only to introspect tokens.
func (o *Object) mayIntrospect() bool {
	hadNoGrant := len(o.list("grant_types")) == 0 && o.whyMissing("grant_types") == ""
	isAPI := hadNoGrant || (isOn(o.get("bearerOnly")) && o.hasSecret()) || o.get("apiConfig") != nil // Keycloak's and Zitadel's fields
	isBuiltIn := o.isKeycloak() && slices.Contains(rules.KeycloakClients, o.Ref.Name)
	return isAPI && !isBuiltIn && o.authMethod() != store.AuthNone
}

// finishAuthMethod validates the authentication method, and discards a secret that it does not use.
func (o *Object) finishAuthMethod() {
	if spec, _ := fields.Lookup(kinds.Client, "token_endpoint_auth_method"); !slices.Contains(spec.Values, o.authMethod()) {
		o.reject("uses the unsupported authentication method %s; use private_key_jwt (RFC 7523)", o.authMethod())
	}
	if o.authMethod() == store.AuthNone {
		if o.target["require_pkce"] == false && o.hasGrant(store.GrantAuthorizationCode) {
			o.note("require_pkce", Changed, rules.Breaking, "PKCE was optional, but a public client must now use it (RFC 9700)")
		}
		o.target["require_pkce"] = true
	}

	if !o.authenticatesWithSecret() {
		o.Secret, o.SecretEnv = "", ""
		return
	}
	o.NeedsSecret = !o.hasSecret()
}

// maxLabel is the length of the longest result of hostLabel.
const maxLabel = 50

var nonAlphanumeric = lazy.Regexp("[^0-9A-Za-z]")

// hostLabel converts a name to a label that is valid in a host name, a slug or a client ID.
func hostLabel(name string) string {
	label := nonAlphanumeric().ReplaceAllString(name, "-")
	return cmp.Or(strings.Trim(label[:min(len(label), maxLabel)], "-"), "client")
}
