package lint

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// rule is a lint rule. Its name must not change, because scripts select findings by name.
type rule struct {
	name string
	find func(*check)
}

// rules apply to both the cluster and manifests.
var rules = []rule{
	{"http-redirect-uri", httpRedirectURIs},
	{"no-pkce", publicClientsWithoutPKCE},
	{"imported-disabled", importedClientsStillDisabled},
	{"unused-scope", unusedScopes},
	{"old-secret", oldSecrets},
	{"old-key", oldKeys},
	{"alg-without-key", algsWithoutKey},
	{"quota-nearly-used", quotasNearlyUsed},
	{"refused-value", refusedValues},
}

// clusterRules apply only to the cluster's state. They would give false results for manifests,
// because a field that a manifest omits may still be set in the cluster.
var clusterRules = []rule{
	{"no-cors-origin", browserClientsWithoutOrigin},
	{"no-secret", clientsWithoutSecret},
	{"no-key", tenantsWithoutKeys},
	{"no-issuer", tenantsWithoutIssuer},
	{"missing-scope", missingRegistrationScopes},
}

// warningRules apply to the cluster and to manifests. Add every new rule here. A new entry in the
// lists rules or clusterRules would make "lint --exit-code" fail in pipelines that used to pass.
var warningRules = []rule{
	{"issuer-collision", collidingIssuers},
	{"unused-client", unusedClients},
	{"deny-wildcard", denyWildcards},
	{"deny-mismatch", denyMismatches},
	{"missing-target", restrictionsWithoutTarget},
	{"open-name", openNames},
	{"mistyped-setting", mistypedSettings},
	{"tenant-nearly-full", tenantsNearlyFull},
	{"looks-encrypted", encryptedLookalikes},
	{"placeholder", unfilledPlaceholders},
	{"invalid-manifest", invalidManifests}, // after the rules whose findings it does not repeat
}

const (
	longestSecretAge = 365 * 24 * time.Hour
	longestIdleTime  = 90 * 24 * time.Hour
	highestUse       = 90 // highest share of a quota that may be used without a finding, in percent
	firstKeysTime    = time.Minute
)

func unfilledPlaceholders(c *check) {
	for _, p := range c.Placeholders {
		c.add(p.Object, fmt.Sprintf("Pass --values FILE, because %s in %s would be stored as text.", p.Text, p.Path))
	}
}

func tenantRef(t *store.Tenant) store.Ref { return store.Ref{Kind: kinds.Tenant, Tenant: t.Slug} }

func clientRef(d *store.Client) store.Ref {
	return store.Ref{Kind: kinds.Client, Tenant: d.Tenant, Name: d.ClientID}
}

// httpRedirectURIs finds redirect URIs that expose authorization codes in transit (RFC 9700
// section 2.6).
func httpRedirectURIs(c *check) {
	for _, client := range c.Clients {
		for _, uri := range slices.Concat(client.RedirectURIs, client.PostLogoutRedirectURIs) {
			u, err := url.Parse(uri)
			if err != nil || u.Scheme != "http" || isLoopback(u.Hostname()) {
				continue
			}
			if u.User != nil {
				uri = u.Redacted()
			}
			const advice = "Change %s to https, because http traffic can be intercepted."
			c.addDetailed(clientRef(client), fmt.Sprintf(advice, uri), fmt.Sprintf(advice, "these URIs"), uri)
		}
	}
}

// isLoopback reports whether host is a loopback host for redirect URIs (RFC 8252 section 7.3).
func isLoopback(host string) bool {
	return host == "127.0.0.1" || host == "::1" || host == "localhost"
}

func publicClientsWithoutPKCE(c *check) {
	for _, client := range c.Clients {
		if client.TokenEndpointAuthMethod == store.AuthNone && !client.RequirePKCE {
			c.add(clientRef(client), "Set require_pkce to true, because nothing else protects a public client's authorization codes.")
		}
	}
}

// browserClientsWithoutOrigin finds browser apps that CORS prevents from reading token responses.
// It skips self-registered clients, because an operator does not know their origins.
func browserClientsWithoutOrigin(c *check) {
	for _, client := range c.Clients {
		inBrowser := client.ApplicationType == "web" && client.TokenEndpointAuthMethod == store.AuthNone
		if !inBrowser || client.Registered || len(client.AllowedCORSOrigins) > 0 {
			continue
		}
		if origin := firstOrigin(client.RedirectURIs); origin != "" {
			c.addCommand(clientRef(client), "Allow the app's origin",
				"cpctl client update "+store.ShellWord(client.ClientID)+" -t "+store.ShellWord(client.Tenant)+" --add allowed_cors_origins="+store.ShellWord(origin),
				"browsers block token responses without CORS")
		}
	}
}

// firstOrigin returns the origin of the first non-loopback redirect URI. Loopback URIs may belong
// to command-line programs rather than browser apps.
func firstOrigin(uris []string) string {
	for _, uri := range uris {
		if u, err := url.Parse(uri); err == nil && u.Host != "" && !isLoopback(u.Hostname()) {
			return u.Scheme + "://" + u.Host
		}
	}
	return ""
}

// importedClientsStillDisabled finds clients that "cpctl import" has disabled.
func importedClientsStillDisabled(c *check) {
	for _, client := range c.Clients {
		if client.Enabled {
			continue
		}
		invalid := slices.ContainsFunc(client.RedirectURIs, func(uri string) bool { return strings.HasSuffix(uri, ".invalid/") })
		if reason := client.Annotations["import.disabled"]; reason != "" {
			c.add(clientRef(client), "Fix the cause and remove \"enabled: false\", because the client was imported as disabled: "+reason+".")
		} else if invalid {
			c.add(clientRef(client), "Fix redirect_uris and remove \"enabled: false\", because the client was imported as disabled.")
		}
	}
}

// unusedClients finds enabled clients without a reported use for 90 days, provided that servers have
// been reporting for all of that time.
func unusedClients(c *check) {
	if c.LastUse == nil {
		return
	}
	for _, client := range c.Clients {
		last, since := c.LastUse(client)
		idleSince := max(last, since)
		if client.Enabled && since != 0 && c.now.Sub(idleSince.Std()) >= longestIdleTime {
			c.add(clientRef(client), fmt.Sprintf("Disable or delete the client, because no server has reported a use of it for %d days.", c.days(idleSince)))
		}
	}
}

// unusedScopes finds scopes that no client may request, either directly or as a dependency. When
// checking manifests, it skips tenants that have no client in those manifests, because their clients
// may be defined elsewhere.
func unusedScopes(c *check) {
	type name struct{ tenant, scope string }
	used := map[name]bool{}
	hasClients := map[string]bool{}
	needs := map[name][]string{}
	for _, s := range c.Scopes {
		needs[name{s.Tenant, s.Name}] = s.DependsOn
	}

	// 1. Mark the scopes that clients may request or get by default, and their dependencies.
	var use func(tenant, scope string)
	use = func(tenant, scope string) {
		n := name{tenant, scope}
		if used[n] {
			return
		}
		used[n] = true
		for _, needed := range needs[n] {
			use(tenant, needed)
		}
	}
	for _, client := range c.Clients {
		hasClients[client.Tenant] = true
		for _, scope := range client.Scopes {
			use(client.Tenant, scope)
		}
	}
	for _, t := range c.Tenants {
		for _, scope := range t.RegistrationScopes {
			use(t.Slug, scope)
		}
	}
	for _, s := range c.Scopes {
		if s.Default || isBuiltIn(s) {
			use(s.Tenant, s.Name)
		}
	}

	// 2. Report the unmarked scopes.
	for _, s := range c.Scopes {
		if used[name{s.Tenant, s.Name}] || (c.Manifests && !hasClients[s.Tenant]) {
			continue
		}
		c.add(store.Ref{Kind: kinds.Scope, Tenant: s.Tenant, Name: s.Name}, "Delete the scope or add it to a client, because no client may request it.")
	}
}

// isBuiltIn reports whether s is one of the scopes that every tenant starts with.
func isBuiltIn(s *store.Scope) bool {
	return s.System || slices.ContainsFunc(store.SystemScopes(s.Tenant), func(given *store.Scope) bool { return given.Name == s.Name })
}

// usesSecret reports whether a client authenticates with a secret.
func usesSecret(client *store.Client) bool {
	return client.TokenEndpointAuthMethod == store.AuthSecretBasic || client.TokenEndpointAuthMethod == store.AuthSecretPost
}

func clientsWithoutSecret(c *check) {
	for _, client := range c.Clients {
		valid := slices.ContainsFunc(client.Secrets, func(s store.Secret) bool {
			return s.ExpiresAt == 0 || s.ExpiresAt.Std().After(c.now)
		})
		if usesSecret(client) && !valid {
			c.addCommand(clientRef(client), "Generate a secret", rotateSecret(client),
				"the client authenticates with "+client.TokenEndpointAuthMethod+" and has none")
		}
	}
}

func oldSecrets(c *check) {
	for _, client := range c.Clients {
		for _, s := range client.Secrets {
			if !usesSecret(client) || s.State != store.SecretActive || s.CreatedAt == 0 || c.now.Sub(s.CreatedAt.Std()) <= longestSecretAge {
				continue
			}
			reason := fmt.Sprintf("it is %d days old. Then deploy the new secret within 24 hours", c.days(s.CreatedAt))
			c.addCommand(clientRef(client), "Rotate secret "+s.ID, rotateSecret(client), reason)
		}
	}
}

func rotateSecret(client *store.Client) string {
	return "cpctl client secret rotate " + store.ShellWord(client.ClientID) + " -t " + store.ShellWord(client.Tenant)
}

// oldKeys finds signing keys that have been active for longer than the tenant's rotation period.
func oldKeys(c *check) {
	periods := map[string]store.Duration{}
	for _, t := range c.Tenants {
		periods[t.Slug] = t.KeyPolicy.RotationPeriod
	}

	for _, set := range c.Keysets {
		period := periods[set.Tenant]
		for _, key := range slices.Concat(set.Keys, set.More) {
			since := key.ActivatedAt
			if period <= 0 || key.State != "active" || since == 0 || c.now.Sub(since.Std()) <= time.Duration(period) {
				continue
			}
			c.addCommand(store.Ref{Kind: kinds.Key, Tenant: set.Tenant, Name: key.KID}, "Rotate the key", "cpctl key rotate -t "+store.ShellWord(set.Tenant),
				fmt.Sprintf("it has been active for %d days and key_policy.rotation_period is %s", c.days(since), period))
		}
	}
}

// tenantsWithoutKeys finds tenants that cannot sign tokens. With automatic rotation, the cluster
// gets a grace period to generate the first keys.
func tenantsWithoutKeys(c *check) {
	algs := c.signingAlgs()
	for _, t := range c.Tenants {
		pending := t.KeyPolicy.Rotates && c.now.Sub(t.UpdatedAt.Std()) < firstKeysTime
		if algs[t.Slug] == nil && !pending {
			c.addCommand(tenantRef(t), "Generate signing keys", "cpctl key rotate -t "+store.ShellWord(t.Slug), "the tenant cannot sign tokens without them")
		}
	}
}

func tenantsWithoutIssuer(c *check) {
	for _, t := range c.Tenants {
		if t.Issuer == "" {
			c.addCommand(tenantRef(t), "Set the issuer", "cpctl tenant update "+store.ShellWord(t.Slug)+" --issuer URL", "tokens and authorization server metadata require it")
		}
	}
}

// collidingIssuers finds tenants whose issuers are served at the same URLs. Earlier versions accepted them.
func collidingIssuers(c *check) {
	byAddress := map[string][]*store.Tenant{}
	for _, t := range slices.Concat(c.Tenants, c.OtherTenants) {
		if address := store.IssuerAddress(t.Issuer); address != "" {
			byAddress[address] = append(byAddress[address], t)
		}
	}
	for _, t := range c.Tenants {
		sharing := byAddress[store.IssuerAddress(t.Issuer)]
		if i := slices.IndexFunc(sharing, func(other *store.Tenant) bool { return other.Slug != t.Slug }); i >= 0 {
			c.add(tenantRef(t), fmt.Sprintf("Change the issuer of this tenant or of tenant %q, because %s and %s map to the same URLs, which can serve only one tenant's keys.",
				sharing[i].Slug, t.Issuer, sharing[i].Issuer))
		}
	}
}

// missingRegistrationScopes finds entries in registration_scopes that refer to nonexistent scopes.
func missingRegistrationScopes(c *check) {
	exists := map[store.Ref]bool{}
	for _, s := range c.Scopes {
		exists[store.Ref{Kind: kinds.Scope, Tenant: s.Tenant, Name: s.Name}] = true
	}
	for _, t := range c.Tenants {
		for _, name := range t.RegistrationScopes {
			if !exists[store.Ref{Kind: kinds.Scope, Tenant: t.Slug, Name: name}] {
				c.add(tenantRef(t), fmt.Sprintf("Create the scope %q or remove it from registration_scopes, because self-registered clients cannot get a scope that does not exist.", name))
			}
		}
	}
}

// denyWildcards finds deny rules that look like patterns. Earlier versions accepted them silently.
func denyWildcards(c *check) {
	for _, t := range c.Tenants {
		if t.Login == nil {
			continue
		}
		for _, rule := range t.Login.Deny {
			if loginreview.IsPattern(rule) {
				c.add(tenantRef(t), fmt.Sprintf("Replace the rule %s of login.deny with exact values or a group, because rules have no wildcards.", loginreview.Rules(rule)))
			}
		}
	}
}

// denyMismatches finds deny rules with pasted text, or with the subject of another upstream.
func denyMismatches(c *check) {
	for _, t := range c.Tenants {
		if t.Login == nil {
			continue
		}
		for _, rule := range t.Login.Deny {
			if reason := loginreview.Mismatch(t.Login, rule); reason != "" && !loginreview.IsPattern(rule) {
				c.add(tenantRef(t), fmt.Sprintf("Check the rule %s of login.deny, which may match nobody, because %s.", loginreview.Rules(rule), reason))
			}
		}
	}
}

// restrictedTenants returns the targets of each tenant that has restrictions, by slug.
func (c *check) restrictedTenants() map[string]*loginreview.Targets {
	targets := map[string]*loginreview.Targets{}
	for _, t := range c.Tenants {
		if t.Login != nil && len(t.Login.Restrict) > 0 {
			targets[t.Slug] = loginreview.NewTargets(t)
		}
	}
	for _, client := range c.Clients {
		if set := targets[client.Tenant]; set != nil {
			set.AddClient(client)
		}
	}
	for _, scope := range c.Scopes {
		if set := targets[scope.Tenant]; set != nil {
			set.AddScope(scope.Name, scope.DependsOn)
		}
	}
	return targets
}

// restrictionsWithoutTarget finds restrictions whose target has been deleted or renamed. If manifests have
// no target of that kind at all, other manifests probably define them.
func restrictionsWithoutTarget(c *check) {
	targets, reason := c.restrictedTenants(), "its target does not exist"
	if c.Manifests {
		reason = "these manifests do not define its target"
	}
	for _, t := range c.Tenants {
		set := targets[t.Slug]
		if set == nil {
			continue
		}
		for _, r := range t.Login.Restrict {
			definedElsewhere := c.Manifests && (!set.HasKindOf(r) || isBuiltIn(&store.Scope{Tenant: t.Slug, Name: r.Scope}))
			if !set.Affects(r) && !definedElsewhere {
				c.add(tenantRef(t), fmt.Sprintf("Correct or remove the entry for %s in login.restrict, because %s.", loginreview.Name(r), reason))
			}
		}
	}
}

// openNames finds restricted applications that stay open under another name.
func openNames(c *check) {
	for slug, set := range c.restrictedTenants() {
		for _, open := range set.OpenNames() {
			c.add(store.Ref{Kind: kinds.Tenant, Tenant: slug}, "Check login.restrict: "+open+".")
		}
	}
}

// mistypedSettings finds mistakes in the settings that the provider reads.
func mistypedSettings(c *check) {
	report := func(object store.Ref, mistakes []string) {
		for _, mistake := range mistakes {
			c.add(object, "Correct a setting: "+mistake+".")
		}
	}
	for _, t := range c.Tenants {
		report(tenantRef(t), loginrules.TenantSettingMistakes(t.Settings))
	}
	scopes := map[string][]string{} // by tenant
	for _, s := range c.Scopes {
		scopes[s.Tenant] = append(scopes[s.Tenant], s.Name)
	}
	for _, client := range c.Clients {
		report(clientRef(client), loginrules.ClientSettingMistakes(client.Settings, func(name string) bool {
			definedElsewhere := scopes[client.Tenant] == nil || slices.Contains(client.Scopes, name) || isBuiltIn(&store.Scope{Tenant: client.Tenant, Name: name})
			return slices.Contains(scopes[client.Tenant], name) || (c.Manifests && definedElsewhere)
		}))
	}
}

func tenantsNearlyFull(c *check) {
	for _, t := range c.Tenants {
		measured := *t
		if c.Manifests { // their free-form JSON has not been validated, so it may not be encodable
			measured.Settings, measured.ServerMetadata = nil, nil
		}
		if limit := loginreview.NearLimit(&measured); limit != "" {
			c.add(tenantRef(t), "Make room before an incident, because the tenant "+limit+".")
		}
	}
}

// signingAlgs returns the algorithms of the active signing keys, by tenant.
func (c *check) signingAlgs() map[string][]string {
	algs := map[string][]string{}
	for _, set := range c.Keysets {
		for _, key := range set.All() {
			if key.State == store.KeyActive {
				algs[set.Tenant] = append(algs[set.Tenant], key.Alg)
			}
		}
	}
	return algs
}

// algsWithoutKey finds clients that require a signing algorithm for which the tenant has no key,
// or an encryption algorithm for which there is no public key.
func algsWithoutKey(c *check) {
	tenants := map[string]*store.Tenant{}
	for _, t := range c.Tenants {
		tenants[t.Slug] = t
	}
	keys := c.signingAlgs()

	for _, client := range c.Clients {
		for _, wants := range []struct{ field, alg string }{
			{"id_token_signed_response_alg", client.IDTokenSignedResponseAlg},
			{"userinfo_signed_response_alg", client.UserinfoSignedResponseAlg},
			{"introspection_signed_response_alg", client.IntrospectionSignedResponseAlg},
			{"authorization_signed_response_alg", client.AuthorizationSignedResponseAlg},
		} {
			t, alg := tenants[client.Tenant], wants.alg
			if t == nil || !slices.Contains(store.KeyAlgs(), alg) {
				continue
			}
			signs := keys[t.Slug]
			switch {
			case alg != t.KeyPolicy.Alg && !slices.Contains(t.MoreKeyAlgs, alg):
				c.addCommand(clientRef(client), "Add a key", "cpctl tenant update "+store.ShellWord(t.Slug)+" --add more_key_algs="+store.ShellWord(alg),
					fmt.Sprintf("%s is %s and the tenant has no key for it", wants.field, alg))
			case alg == t.KeyPolicy.Alg && signs != nil && !slices.Contains(signs, alg): // the keys were not rotated after the policy changed
				c.addCommand(clientRef(client), "Rotate the key", "cpctl key rotate -t "+store.ShellWord(t.Slug),
					fmt.Sprintf("%s is %s and the active key uses %s", wants.field, alg, signs[0]))
			}
		}
		c.addUnencryptable(client)
	}
}

// addUnencryptable adds a finding for each encryption algorithm whose public key is missing.
func (c *check) addUnencryptable(client *store.Client) {
	hasKeys := client.JWKSURI != "" || len(client.JWKS) > len("null")
	for _, wants := range []struct{ field, alg string }{
		{"id_token_encrypted_response_alg", client.IDTokenEncryptedResponseAlg},
		{"userinfo_encrypted_response_alg", client.UserinfoEncryptedResponseAlg},
		{"introspection_encrypted_response_alg", client.IntrospectionEncryptedResponseAlg},
		{"authorization_encrypted_response_alg", client.AuthorizationEncryptedResponseAlg},
	} {
		if takesPublicKey(wants.alg) && !hasKeys {
			c.add(clientRef(client), fmt.Sprintf("Set jwks or jwks_uri, because %s is %s and the client has no public key for encryption.",
				wants.field, wants.alg))
		}
	}
	if alg := client.RequestObjectEncryptionAlg; takesPublicKey(alg) {
		c.add(clientRef(client), fmt.Sprintf("Remove request_object_encryption_alg, because it is set to %s and tenants have no encryption keys.",
			alg))
	}
}

// takesPublicKey reports whether a JWE algorithm encrypts with a public key (RFC 7518 section 4.1).
// The other algorithms use the client secret.
func takesPublicKey(alg string) bool {
	return strings.HasPrefix(alg, "RSA") || strings.HasPrefix(alg, "ECDH")
}

func quotasNearlyUsed(c *check) {
	clients, registered := map[string]int{}, map[string]int{}
	for _, client := range c.Clients {
		if client.Registered {
			registered[client.Tenant]++
		} else {
			clients[client.Tenant]++
		}
	}
	scopes := map[string]int{}
	for _, s := range c.Scopes {
		scopes[s.Tenant]++
	}

	for _, t := range c.Tenants {
		for _, quota := range []struct {
			field, of string
			used, max int
		}{
			{"quotas.max_clients", "clients", clients[t.Slug], t.Quotas.MaxClients},
			{"quotas.max_registered_clients", "registered clients", registered[t.Slug], t.Quotas.MaxRegisteredClients},
			{"quotas.max_scopes", "scopes", scopes[t.Slug], t.Quotas.MaxScopes},
		} {
			if quota.used*100 > quota.max*highestUse {
				c.add(tenantRef(t),
					fmt.Sprintf("Raise %s or delete %s, because %d of %d are used.", quota.field, quota.of, quota.used, quota.max))
			}
		}
	}
}
