package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

func (o *Object) isKeycloak() bool { return o.format.Name == "keycloak" }

func convertKeycloakIssuer(o *Object, _ *Note, frontendURL any) {
	o.target["issuer"] = strings.TrimRight(textOf(frontendURL), "/") + "/realms/" + textOf(o.get("realm"))
}

func convertKeycloakSubjectDN(o *Object, _ *Note, subject any) {
	isRegexp := isOn(o.get("attributes.x509.allow.regex.pattern.comparison"))
	if isRegexp && !hasPlaceholder(textOf(subject)) && strings.ContainsAny(textOf(subject), `*?+()[]{}|^$\`) {
		o.reject("x509.subjectdn is a pattern; use the certificate's full subject (RFC 8705 section 2.1.2)")
	}
	o.target["tls_client_auth_subject_dn"] = textOf(subject)
}

// convertKeycloakRootURL resolves relative URLs in the source, before the rules for those fields apply.
func convertKeycloakRootURL(o *Object, _ *Note, root any) {
	resolve := func(uri any) any {
		if strings.HasPrefix(textOf(uri), "/") {
			return strings.TrimRight(textOf(root), "/") + textOf(uri)
		}
		return uri
	}
	uris, _ := o.get("redirectUris").([]any)
	for i, uri := range uris {
		uris[i] = resolve(uri)
	}
	for _, name := range []string{"baseUrl", "attributes.backchannel.logout.url", "attributes.frontchannel.logout.url"} {
		o.put(name, resolve(o.get(name)))
	}
}

// convertKeycloakScopeMappers applies the mappers of a client's default scopes to the client. A cpctl
// audience does not depend on the requested scopes, so the audiences of optional scopes are only reported.
func convertKeycloakScopeMappers(o *Object, _ *Note, _ any) {
	for _, scope := range objects(o.tenant.get("clientScopes")) {
		name := textOf(scope["name"])
		if slices.Contains(words(o.get("defaultClientScopes")), name) {
			n := Note{Field: "scope " + name}
			if convertKeycloakMappers(o, &n, scope["protocolMappers"]); n.Decide { // the scope itself reports lost claims
				o.Notes = append(o.Notes, n)
			}
			continue
		}
		if !slices.Contains(o.list("scopes"), name) {
			continue
		}

		if audience := strings.Join(o.keycloakScopeAudience(scope), ", "); audience != "" {
			o.note("scope "+name, NotImported, rules.Breaking, "this optional scope added the audience %s; if APIs check it, add it to `audience`, which applies to all of the client's tokens", audience)
		}
	}
}

// keycloakScopeAudience returns the audience that a scope added to a client's tokens.
func (o *Object) keycloakScopeAudience(scope map[string]any) []string {
	scratch := &Object{Ref: o.Ref, options: o.options, format: o.format, target: map[string]any{}}
	convertKeycloakMappers(scratch, new(Note), scope["protocolMappers"])
	return scratch.list("audience")
}

// noteKeycloakScopes reports what Keycloak gave a client without a request, and what offline_access meant there.
func (o *Object) noteKeycloakScopes() {
	if !o.isKeycloak() {
		return
	}
	o.noteKeycloakRoleAudiences()
	o.noteKeycloakMappers()
	hasOffline := o.hasGrant(store.GrantRefreshToken) && slices.Contains(o.list("scopes"), "offline_access")
	if hasOffline {
		o.noteKeycloakOfflineTokens()
	}
	if o.options.KeycloakMode {
		if isOn(o.get("attributes.access.token.header.type.rfc9068")) {
			o.note("access tokens", Changed, rules.Breaking, "their type was at+jwt, but is JWT in Keycloak mode")
		}
		return
	}

	if names := strings.Join(o.list("default_scopes"), " "); names != "" && o.logsInUsers() {
		o.note("defaultClientScopes", Changed, rules.Breaking, "tokens always had the scopes `%s`; now the application must request those whose claims it needs", names)
	} else if names != "" {
		o.note("defaultClientScopes", Changed, rules.Notice, "tokens always had the scopes `%s`; now a request with `scope` must list them", names)
	}
	if !o.hasGrant(store.GrantRefreshToken) {
		return
	}

	remedy := "add it to `scopes`, and make the application request it"
	if hasOffline {
		remedy = "make the application request it"
	}
	o.note("refresh tokens", Changed, rules.Breaking, "a login with `openid` now gets one only with the scope `offline_access`; %s", remedy)
}

// noteKeycloakOfflineTokens reports offline tokens that expire sooner than they did. They had lifetimes of their
// own, but a client has only one set, which the importer takes from Keycloak's browser sessions.
func (o *Object) noteKeycloakOfflineTokens() {
	limit := func(value any) store.Duration {
		if ttl, err := parseLifetime("", value); err == nil && ttl > 0 {
			return ttl
		}
		return forever
	}
	shortest := func(realm, clients, own string) store.Duration {
		clientLimit := limit(o.get(own))
		if clientLimit == forever {
			clientLimit = limit(o.tenant.get(clients))
		}
		return min(limit(o.tenant.get(realm)), clientLimit)
	}
	oldIdle := shortest("offlineSessionIdleTimeout", "clientOfflineSessionIdleTimeout", "attributes.client.offline.session.idle.timeout")
	oldTTL := forever
	if isOn(o.tenant.get("offlineSessionMaxLifespanEnabled")) {
		oldTTL = shortest("offlineSessionMaxLifespan", "clientOfflineSessionMaxLifespan", "attributes.client.offline.session.max.lifespan")
	}

	_, idle := o.lifetimes("refresh_token_idle_ttl")
	_, ttl := o.lifetimes("refresh_token_ttl")
	ttl = min(cmp.Or(ttl, defaultSession), defaultSession)
	idle = min(cmp.Or(idle, ttl), ttl)
	wantedTTL := min(oldTTL, maxSession)
	if wantedIdle := min(oldIdle, wantedTTL); idle < wantedIdle || ttl < wantedTTL {
		o.note("offline_access", Changed, rules.Breaking, "offline tokens %s and could be idle for %s, but now end after %s, or when idle for %s; "+
			"if the application relies on them, set `refresh_token_idle_ttl: %s`, set `refresh_token_ttl` and the tenant's "+
			"`token_policy.max_refresh_token_ttl` and `login.max_session` to %s, and %s",
			describeLifetime(oldTTL), wantedIdle, ttl, idle, wantedIdle, wantedTTL, recheckAdvice)
	}
}

// convertKeycloakMappers imports a client's audience and subject type, or a scope's claims.
func convertKeycloakMappers(o *Object, n *Note, mappers any) {
	isClient := o.Ref.Kind == kinds.Client
	var lostClaims []string
	for _, m := range listMappers(mappers) {
		switch {
		case m.kind == audienceMapper:
			if isClient && strings.EqualFold(m.get("access.token.claim"), "true") {
				o.set("audience", n, m.audience())
			}
		case isClient && m.changesSubject():
			o.note(m.name, NotImported, rules.Decision,
				"the authorization server must generate the same `sub` as this mapper, or the application will not recognize its users")
			if m.kind == pairwiseMapper {
				o.target["subject_type"] = "pairwise"
				o.set("sector_identifier_uri", n, m.config["sectorIdentifierUri"])
			}
		case isClient || m.kind == audienceResolveMapper:
			continue // these depend on the client's grants; see noteKeycloakMappers and finishKeycloakAudiences
		case m.claim() != "":
			o.set("claims", n, []any{m.claim()})
		default:
			lostClaims = append(lostClaims, m.name)
		}
	}
	if len(lostClaims) > 0 && n.Decide {
		n.Detail += "; the SSO must send these claims, and a scope must list them: " + strings.Join(lostClaims, ", ")
	} else if len(lostClaims) > 0 {
		n.set(NotImported, rules.Notice, "the SSO must send these claims, and a scope must list them: %s", strings.Join(lostClaims, ", "))
	}
}

// convertKeycloakRoleScopes reports the scopes that Keycloak granted only to users with certain roles. Any of
// a scope's realm roles and client roles suffices, so the rule that applies first reports both kinds.
func convertKeycloakRoleScopes(o *Object, n *Note, mappings any) {
	n.set(NotImported, rules.Minor, "the SSO manages roles and permissions")
	if _, isByClient := mappings.(map[string]any); isByClient && len(objects(o.get("scopeMappings"))) > 0 {
		return
	}

	required := o.keycloakRealm().scopeRoles
	for _, scope := range sortedKeys(required) {
		if !o.limitsKeycloakScope(scope) {
			continue
		}
		roles, allow := describeRoles(required[scope])
		advice := restrictAdvice(kinds.Scope, scope, allow)
		if scope == "offline_access" && o.options.KeycloakMode {
			advice += "; the others then get no refresh tokens at all, so if no application needs offline tokens, " +
				"remove the scope from all clients instead"
		}
		o.note("scope "+scope, NotImported, rules.Decision, "only users with the role %s got this scope; %s", roles, advice)
	}
}

// findKeycloakLimits finds the scopes and audiences that required a role, a login flow of the client's own, and hidden roles.
func (o *Object) findKeycloakLimits() {
	if !o.isKeycloak() {
		return
	}
	for _, scope := range o.list("scopes") {
		if o.tenant.limitsKeycloakScope(scope) {
			o.limits.userScopes = append(o.limits.userScopes, scope)
		}
	}
	o.limits.userAudience = o.keycloakAudienceOnlyFrom(o.tenant.limitsKeycloakScope)

	browser := valueAt(o.get("authenticationFlowBindingOverrides"), "browser") // the password grant is not imported
	if !o.tenant.areDefaultKeycloakFlows(map[string]any{"browser": browser}) {
		o.limits.logins = true
	}
	o.findKeycloakRoleLimits()
}

// keycloakAudienceOnlyFrom returns the items of a client's audience that only the selected default scopes added.
func (o *Object) keycloakAudienceOnlyFrom(isSelected func(scope string) bool) []string {
	var selected []string
	others := o.keycloakScopeAudience(map[string]any{"protocolMappers": o.get("protocolMappers")})
	for _, scope := range objects(o.tenant.get("clientScopes")) {
		switch name := textOf(scope["name"]); {
		case !slices.Contains(words(o.get("defaultClientScopes")), name):
			continue
		case isSelected(name):
			selected = append(selected, o.keycloakScopeAudience(scope)...)
		default:
			others = append(others, o.keycloakScopeAudience(scope)...)
		}
	}
	return loginrules.Without(selected, others)
}

// lowerKeycloakDecisions turns the decisions about an object into notices if they do not weaken security while the
// realm stays as the SSO.
func (o *Object) lowerKeycloakDecisions() {
	for i := range o.Notes {
		n := &o.Notes[i]
		if reason := o.whyHarmlessInKeycloakMode(n.Field); n.Decide && reason != "" {
			n.set(n.Outcome, rules.Notice, "%s", reason)
		}
	}
}

// whyHarmlessInKeycloakMode returns why a source field need not be imported, or "" if its loss may matter.
func (o *Object) whyHarmlessInKeycloakMode(field string) string {
	switch field {
	case "passwordPolicy", "bruteForceProtected", "permanentLockout":
		return "Keycloak keeps enforcing this while the realm is the SSO; another SSO needs its own rule"
	case "clientPolicies.policies":
		policies := objects(o.get(field))
		mayApply := func(policy map[string]any) bool { return textOf(policy["enabled"]) != "false" }
		if len(policies) > 0 && !slices.ContainsFunc(policies, mayApply) {
			return "all of these policies were disabled"
		}
	case "authenticationFlowBindingOverrides":
		if overrides, ok := o.get(field).(map[string]any); ok && o.tenant.areDefaultKeycloakFlows(overrides) {
			return "it names the realm's default flow, which also applies to the provider's client"
		}
	}
	return ""
}

// areDefaultKeycloakFlows reports whether a client's overrides select the flows that the realm uses anyway.
func (o *Object) areDefaultKeycloakFlows(overrides map[string]any) bool {
	defaultIDs := map[string]string{}
	for _, flow := range objects(o.get("authenticationFlows")) {
		switch textOf(flow["alias"]) {
		case textOf(o.get("browserFlow")):
			defaultIDs["browser"] = textOf(flow["id"])
		case textOf(o.get("directGrantFlow")):
			defaultIDs["direct_grant"] = textOf(flow["id"])
		}
	}
	for binding, id := range overrides {
		if !isEmpty(id) && textOf(id) != defaultIDs[binding] {
			return false
		}
	}
	return true
}

// isKeycloakDefaultRole reports whether a realm gives a role to every user.
func (o *Object) isKeycloakDefaultRole(name string) bool {
	if legacy := o.get("defaultRoles"); legacy != nil { // before Keycloak 13
		return slices.Contains(words(legacy), name)
	}
	for _, role := range objects(valueAt(o.get("roles"), "realm")) {
		if textOf(role["name"]) == textOf(valueAt(o.get("defaultRole"), "name")) {
			return slices.Contains(words(valueAt(role, "composites.realm")), name)
		}
	}
	return name == "offline_access" // as in a new realm
}

// The steps of Keycloak's built-in browser flow. It asks for a second factor only if the user has one.
var (
	keycloakLoginSteps = []string{
		"auth-cookie", "auth-spnego", "identity-provider-redirector", "organization", "auth-username-password-form",
		"conditional-user-configured", "conditional-credential",
	}
	keycloakSecondFactors = []string{"auth-otp-form", "webauthn-authenticator", "auth-recovery-authn-code-form"}
)

// convertKeycloakBrowserFlow reports a login flow that asks for more than a password.
func convertKeycloakBrowserFlow(o *Object, n *Note, alias any) {
	flows := map[string]any{}
	for _, flow := range objects(o.get("authenticationFlows")) {
		flows[textOf(flow["alias"])] = flow["authenticationExecutions"]
	}

	switch steps := addedKeycloakSteps(flows, textOf(alias), false); {
	case len(steps) > 0:
		n.set(NotImported, rules.Decision, "logins required %s; the SSO must enforce that", strings.Join(steps, ", "))
	case textOf(alias) != "browser":
		n.set(NotImported, rules.Decision, "the SSO must enforce the steps of this login flow, such as a second factor")
	case slices.ContainsFunc(objects(o.get("users")), hasKeycloakSecondFactor):
		n.set(NotImported, rules.Decision, "some users log in with a second factor; the SSO must keep requiring it")
	default:
		n.set(NotImported, rules.Notice, "users who have set up a second factor need the same from the SSO")
	}
}

// addedKeycloakSteps returns the steps of a flow and its subflows that the built-in flow lacks. It
// removes the flows that it visits, so that a cycle ends.
func addedKeycloakSteps(flows map[string]any, alias string, conditional bool) (steps []string) {
	executions := objects(flows[alias])
	delete(flows, alias)
	for _, execution := range executions {
		step, requirement := textOf(execution["authenticator"]), execution["requirement"]
		optional := conditional || requirement == "CONDITIONAL" || requirement == "OPTIONAL"
		builtIn := slices.Contains(keycloakLoginSteps, step) || (optional && slices.Contains(keycloakSecondFactors, step))
		switch {
		case requirement == "DISABLED":
			continue
		case execution["flowAlias"] != nil:
			steps = append(steps, addedKeycloakSteps(flows, textOf(execution["flowAlias"]), optional)...)
		case !builtIn:
			steps = append(steps, step)
		}
	}
	return steps
}

func hasKeycloakSecondFactor(user map[string]any) bool {
	return slices.ContainsFunc(objects(user["credentials"]), func(credential map[string]any) bool {
		return slices.Contains([]string{"otp", "totp", "hotp", "webauthn"}, textOf(credential["type"]))
	})
}

var keycloakMessageKey = lazy.Regexp(`^\$\{[a-z][\w-]*\}$`)

// isKeycloakMessageKey reports whether a name refers to a translation in Keycloak's theme, such as
// ${profileScopeConsentText}.
func (o *Object) isKeycloakMessageKey(field, text string) bool {
	isLabel := field == "client_name" || field == "display_name" || field == "description"
	return o.isKeycloak() && isLabel && keycloakMessageKey().MatchString(text)
}
