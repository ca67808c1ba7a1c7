package importing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
)

func convertKeycloakIssuer(o *Object, _ *Note, frontendURL any) {
	o.target["issuer"] = strings.TrimRight(textOf(frontendURL), "/") + "/realms/" + textOf(o.get("realm"))
}

func convertKeycloakSubjectDN(o *Object, _ *Note, subject any) {
	isRegexp := isOn(o.get("attributes.x509.allow.regex.pattern.comparison"))
	if isRegexp && strings.ContainsAny(textOf(subject), `*?+()[]{}|^$\`) {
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
			convertKeycloakMappers(o, new(Note), scope["protocolMappers"])
			continue
		}
		if !slices.Contains(o.list("scopes"), name) {
			continue
		}

		scratch := &Object{Ref: o.Ref, options: o.options, format: o.format, target: map[string]any{}}
		convertKeycloakMappers(scratch, new(Note), scope["protocolMappers"])
		if audience := strings.Join(scratch.list("audience"), ", "); audience != "" {
			o.note("scope "+name, NotImported, rules.Notice, "this scope added the audience %s; add it to `audience` if APIs check it", audience)
		}
	}
}

// convertKeycloakMappers imports a client's audience and subject type, or a scope's claims.
func convertKeycloakMappers(o *Object, n *Note, mappers any) {
	isClient := o.Ref.Kind == "client"
	var lostClaims []string
	for _, mapper := range objects(mappers) {
		config, _ := mapper["config"].(map[string]any)
		get := func(name string) string { return textOf(config[name]) }
		claim := get("claim.name")
		isPairwise := mapper["protocolMapper"] == "oidc-sha256-pairwise-sub-mapper"
		changesSubject := claim == "sub" || isPairwise
		isTopLevelClaim := claim != "" && !strings.Contains(claim, ".")

		switch {
		case mapper["protocolMapper"] == "oidc-audience-mapper":
			if isClient && strings.EqualFold(get("access.token.claim"), "true") {
				o.set("audience", n, cmp.Or(get("included.client.audience"), get("included.custom.audience")))
			}
		case isClient && changesSubject:
			o.note(textOf(mapper["name"]), NotImported, rules.Decision,
				"the authorization server must generate the same `sub` as this mapper, or the application will not recognize its users")
			if isPairwise {
				o.target["subject_type"] = "pairwise"
				o.set("sector_identifier_uri", n, config["sectorIdentifierUri"])
			}
		case !isClient && isTopLevelClaim:
			o.add("claims", claim)
		default:
			lostClaims = append(lostClaims, cmp.Or(claim, textOf(mapper["name"])))
		}
	}
	if len(lostClaims) > 0 {
		n.set(NotImported, rules.Notice, "the authorization server must add these claims: %s", strings.Join(lostClaims, ", "))
	}
}
