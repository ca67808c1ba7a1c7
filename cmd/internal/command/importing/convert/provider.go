package convert

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// noteProviderDifferences reports what is valid in the final manifests, but fails at cpctl-provider. The fields
// are kept, because another authorization server may support them.
func (r *Result) noteProviderDifferences() {
	clients := map[string][]*Object{} // by tenant
	for _, o := range r.Objects {
		if o.Ref.Kind == kinds.Client && o.Rejected == "" {
			clients[o.Ref.Tenant] = append(clients[o.Ref.Tenant], o)
		}
	}

	hasLogins := map[*Object]bool{}
	for _, o := range r.Objects {
		if o.options.KeycloakMode {
			o.lowerKeycloakDecisions()
		}
		switch tenant := r.byName[o.tenant.Name]; {
		case o.Ref.Kind == kinds.Tenant:
			o.noteEndpoints()
			if o.isKeycloak() {
				o.noteKeycloakRealm(clients[o.Ref.Tenant])
				o.noteKeycloakRegistration()
			}
		case o.Ref.Kind == kinds.Client && o.Rejected == "":
			o.noteUnsupported()
			r.noteAccessTokenClaims(o)
			o.noteUnrequestedScopes()
			if o.logsInUsers() && !hasLogins[tenant] {
				hasLogins[tenant] = true
				tenant.noteSubjects()
				tenant.notePeople()
			}
		case o.Ref.Kind == kinds.Client && o.mayIntrospect():
			tenant.note(o.Name, NotImported, rules.Breaking, "if this is an API that introspects tokens, create a client for it with `grant_types: []`")
		}
	}
}

func (o *Object) noteEndpoints() {
	if !o.options.KeycloakMode {
		o.note("endpoints", Changed, rules.Breaking, "%s stop working; under the issuer, the provider has /authorize, /oauth/token (for forms, not JSON), /jwks.json, "+
			"/userinfo, /oauth/introspect, /revoke and /end_session; update fixed URLs, and restart applications that use discovery", o.format.ChangedEndpoints)
	}
	o.noteGeneral("introspection", Changed, rules.Breaking, "an API that uses it needs a client whose ID is in the `audience` of the clients that call it")
	o.noteGeneral("audience parameter", Changed, rules.Breaking, "a client that sends `audience=URL` gets tokens that the API cannot introspect or exchange; "+
		"omit it, or send `resource` for both the URL and the API's client ID; if the client cannot change, add the URL to the tenant's `resources` "+
		"with an `introspection_client`, but self-registered clients may request every entry there")
}

// anotherSSO describes what happens to people if the old server does not stay as the SSO.
const anotherSSO = "with another SSO, disabled people can log in if it admits them, local accounts cannot, and its roles and groups count as the old ones of the same name"

func (o *Object) notePeople() {
	if o.isKeycloak() {
		o.noteKeycloakPeople()
		o.noteKeycloakAudiences()
	} else {
		o.note("people", NotImported, rules.Decision, "%s", anotherSSO)
	}
}

// noteAccessTokenClaims reports the scopes whose claims a client's access tokens may not have had. Only Keycloak's
// export shows which they had; see [Object.noteKeycloakOmissions].
func (r *Result) noteAccessTokenClaims(o *Object) {
	if o.format.ClaimsInAccessTokens || !o.logsInUsers() {
		return
	}
	var revealing []string
	for _, name := range o.list("scopes") {
		scope := r.byName[store.Ref{Kind: kinds.Scope, Tenant: o.Ref.Tenant, Name: name}.String()]
		hasOwnClaims := scope != nil && len(scope.list("claims")) > 0
		if hasOwnClaims || slices.Contains([]string{"address", "email", "phone", "profile"}, name) {
			revealing = append(revealing, name)
		}
	}
	if slices.Sort(revealing); len(revealing) > 0 {
		o.note("access tokens", Changed, rules.Decision, "APIs now see the claims of the scopes `%s`, which the old server may have given only to the application", strings.Join(revealing, " "))
	}
}

// noteUnrequestedScopes reports a client that may get scopes that it used to have to request. Services often omit
// the scope parameter, and so do applications that rely on Keycloak's default scopes.
func (o *Object) noteUnrequestedScopes() {
	mayOmitScope := o.hasGrant(store.GrantClientCredentials) || (o.isKeycloak() && o.logsInUsers())
	hasScopes := slices.ContainsFunc(o.list("scopes"), func(name string) bool { return name != "openid" })
	if mayOmitScope && hasScopes && len(o.list("default_scopes")) == 0 {
		o.note("default_scopes", Changed, rules.Decision, "there are none, so a request without `scope` gets all of the client's scopes; set this field if the old server granted fewer")
	}
}

// providerGrants are the grant types that cpctl-provider implements without conditions.
var providerGrants = []string{store.GrantAuthorizationCode, store.GrantRefreshToken, store.GrantClientCredentials, store.GrantDeviceCode}

func (o *Object) noteUnsupported() {
	var client reader.Client
	if stored, err := store.CompleteClient(nil, o.Ref.Tenant, o.Ref.Name, o.sampleManifest()); err == nil { // it has been validated
		json.Unmarshal(store.Encode(stored), &client)
	}
	if names := loginrules.UnsupportedFields(&client); len(names) > 0 {
		o.note(strings.Join(names, ", "), Changed, rules.Breaking, "cpctl-provider rejects the client until you remove this from its manifest")
	}
	if method := o.authMethod(); method == store.AuthTLS || method == store.AuthSelfSignedTLS {
		o.note(method, Changed, rules.Breaking, "cpctl-provider accepts no client certificates; use private_key_jwt")
	}
	if len(client.IdentityProviders) > 0 {
		o.note("identity_providers", Changed, rules.Breaking, "cpctl-provider refuses logins unless this list has the tenant's `login.upstream`")
	}
	for _, grant := range o.list("grant_types") {
		if grant == store.GrantTokenExchange {
			o.note(grant, Changed, rules.Breaking, "cpctl-provider exchanges only the tenant's own access tokens, for a confidential client that is in "+
				"their audience or is their resource's `introspection_client`; the client's `audience` must list the APIs that it calls")
			o.note("scopes", Changed, rules.Breaking, "an exchange grants only scopes that the caller's token has too, and fails if there is none; give the callers the scopes that this client needs")
		} else if !slices.Contains(providerGrants, grant) {
			o.note(grant, Changed, rules.Notice, "cpctl-provider does not support this grant")
		}
	}
}

func (o *Object) noteSubjects() {
	advice := "so applications see new users"
	if !o.format.CannotBeUpstream {
		advice += fmt.Sprintf("; if %s stays as that SSO, keep their `sub` with `login.subject_prefix: \"\"`", o.format.Title)
	}
	o.note("login", Changed, rules.Breaking, "set it to let people log in through an SSO; subjects become UPSTREAM|SUB, %s", advice)
}

// restrictAdvice tells the user how to limit a client or scope to those who match one of the rules.
func restrictAdvice(kind, name string, allow []map[string]string) string {
	return fmt.Sprintf("add this to the tenant's `login.restrict`: {%q:%s,\"allow\":%s}", kind, encode(name), encode(allow))
}
