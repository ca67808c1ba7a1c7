package importing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/secrethash"
	"github.com/cpctl/cpctl/pkg/store"
)

// rules do what the rows with a star cannot say. Unless a rule says otherwise in n, its field is carried.
var rules = map[string]func(o *Object, n *Note, value any){
	"client_secret_expires_at":                 takeEndOfSecret, // Hydra
	"attributes.client.secret.expiration.time": takeEndOfSecret, // Keycloak
	"registration.client-secret-expires-at":    takeEndOfSecret, // Spring
	"ClientSecrets":                            takeIdentityServerSecrets,
	"secretEnv":                                func(o *Object, _ *Note, value any) { o.SecretEnv = textOf(value) }, // Dex

	// Keycloak
	"attributes.frontendUrl": func(o *Object, _ *Note, value any) {
		o.members["issuer"] = strings.TrimRight(textOf(value), "/") + "/realms/" + textOf(o.of("realm"))
	},
	"attributes.x509.subjectdn": func(o *Object, _ *Note, value any) {
		if isOn(o.of("attributes.x509.allow.regex.pattern.comparison")) && strings.ContainsAny(textOf(value), `*?+()[]{}|^$\`) {
			o.refuse("x509.subjectdn is a pattern; give the whole subject of the certificate (RFC 8705 section 2.1.2)")
		}
		o.members["tls_client_auth_subject_dn"] = textOf(value)
	},
	"rootUrl":           joinRootURL,
	"protocolMappers":   takeMappers,
	"mappers of scopes": takeMappersOfScopes,

	// Authelia
	"session.cookies.authelia_url": func(o *Object, n *Note, value any) {
		o.members["issuer"] = strings.TrimSuffix(strings.ToLower(textOf(value)), "/")
		if cookies := objects(o.of("session.cookies")); len(cookies) > 1 {
			n.become(Changed, "each of %d cookie domains has an issuer of its own, and a tenant has one", len(cookies))
		}
	},

	// Auth0
	"resourceServers.token_lifetime": func(o *Object, n *Note, value any) {
		for _, api := range append(objects(o.of("resourceServers")), nil) { // without an API the default counts
			o.setLifetime("token_policy.access_token_ttl", n, cmp.Or(api["token_lifetime"], value))
		}
		n.Minor = false
	},
	"customDomains.domain": func(o *Object, _ *Note, _ any) {
		for _, domain := range objects(o.of("customDomains")) {
			if cmp.Or(domain["status"], "ready") == "ready" && (o.members["issuer"] == nil || isOn(domain["is_default"])) {
				o.members["issuer"] = "https://" + textOf(domain["domain"]) + "/"
			}
		}
	},
	"client_authentication_methods.tls_client_auth.credentials.subject_dn": func(o *Object, _ *Note, value any) {
		parts := strings.Split(textOf(value), "\n") // the country first
		slices.Reverse(parts)
		o.members["tls_client_auth_subject_dn"] = strings.Join(parts, ",")
	},
}

// takeIdentityServerSecrets takes the first good one of ClientSecrets, which may also be certificates or public keys.
func takeIdentityServerSecrets(o *Object, n *Note, value any) {
	list, _ := value.([]any)
	for _, entry := range list {
		text, _ := entry.(string)
		of := func(name string) any { return cmp.Or(inside(entry, name), inside(entry, strings.ToLower(name))) }
		text = cmp.Or(textOf(of("Value")), text)
		end := Note{Outcome: Carried}
		takeEndOfSecret(&Object{now: o.now}, &end, of("Expiration"))

		switch kind := textOf(of("Type")); {
		case end.Outcome == LeftOut:
			n.become(LeftOut, "%s", end.Detail)
		case kind == "JWK":
			o.members["token_endpoint_auth_method"] = store.AuthPrivateKeyJWT
			o.takeKeys(n, text)
		case kind != "" && kind != "SharedSecret":
			o.refuse("its %s is no secret; name its public key, or the subject of its certificate (RFC 8705)", kind)
		default:
			if end.Decide && o.Secret+o.SecretEnv == "" {
				o.note("Expiration", Changed, decide+"%s", end.Detail)
			}
			hash, _ := secrethash.ReadDigest(text)
			o.takeSecret(n, cmp.Or(hash, text))
		}
	}
}

// joinRootURL makes addresses of the paths of a client of Keycloak.
func joinRootURL(o *Object, _ *Note, root any) {
	join := func(uri any) any {
		if strings.HasPrefix(textOf(uri), "/") {
			return strings.TrimRight(textOf(root), "/") + textOf(uri)
		}
		return uri
	}
	uris, _ := o.of("redirectUris").([]any)
	for i, uri := range uris {
		uris[i] = join(uri)
	}
	for _, name := range []string{"baseUrl", "attributes.backchannel.logout.url", "attributes.frontchannel.logout.url"} {
		o.put(name, join(o.of(name)))
	}
}

// takeMappersOfScopes takes what the mappers of a client's scopes add to its tokens.
func takeMappersOfScopes(o *Object, _ *Note, _ any) {
	for _, scope := range objects(o.around.of("clientScopes")) {
		name := textOf(scope["name"])
		asked := &Object{Ref: o.Ref, members: map[string]any{}}
		takeMappers(asked, new(Note), scope["protocolMappers"])
		switch audience := strings.Join(asked.list("audience"), ", "); {
		case slices.Contains(words(o.of("defaultClientScopes")), name):
			takeMappers(o, new(Note), scope["protocolMappers"])
		case slices.Contains(o.list("scopes"), name) && audience != "":
			o.note("scope "+name, LeftOut, "its tokens were for %s, too: name that in `audience` if APIs look for it", audience)
		}
	}
}

// takeMappers takes what Keycloak's mappers add to tokens: the audience of clients, and the claims of scopes.
func takeMappers(o *Object, n *Note, value any) {
	var left []string
	for _, mapper := range objects(value) {
		config, _ := mapper["config"].(map[string]any)
		of := func(name string) string { return textOf(config[name]) }
		claim := of("claim.name")
		isPairwise := mapper["protocolMapper"] == "oidc-sha256-pairwise-sub-mapper"
		switch isClient := o.Ref.Kind == "client"; {
		case mapper["protocolMapper"] == "oidc-audience-mapper":
			if isClient && strings.EqualFold(of("access.token.claim"), "true") {
				o.set("audience", n, cmp.Or(of("included.client.audience"), of("included.custom.audience")))
			}
		case isClient && (claim == "sub" || isPairwise):
			o.note(textOf(mapper["name"]), LeftOut, decide+"the authorization server has to make the same subjects as "+
				"this mapper (with its salt, if it has one), or all users are new to the application")
			if isPairwise {
				o.members["subject_type"] = "pairwise"
				o.set("sector_identifier_uri", n, config["sectorIdentifierUri"])
			}
		case !isClient && claim != "" && !strings.Contains(claim, "."):
			o.add("claims", claim)
		default:
			left = append(left, cmp.Or(claim, textOf(mapper["name"])))
		}
	}
	if len(left) > 0 {
		n.become(LeftOut, "the authorization server has to add these claims: %s", strings.Join(left, ", "))
	}
}
