package convert

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// A server's clients come in several forms. This file converts them to the one that its rules describe.

// ExportHint tells the user what to export instead of an input that cannot be read.
const ExportHint = `export one of these instead (docs/reference/import.md):
  Keycloak: a realm from kc.sh export
  Hydra: the JSON output of hydra list oauth2-clients
  Auth0: a0deploy export, or the JSON output of auth0 apps list
  Okta: GET /api/v1/apps, or terraform show -json
  Zitadel: POST /management/v1/projects/ID/apps/_search, or terraform show -json
  UAA: GET /oauth/clients, uaa.yml, or bosh manifest
  OpenShift: oc get oauthclients -o json
  Authelia, Dex, IdentityServer, Matrix, Spring: the server's configuration file`

// moveAPIFields applies [rules.Format.APIFields] to a client that comes from a server's API.
func moveAPIFields(client map[string]any) {
	for _, f := range formats() {
		if !f.isFromAPI(client) {
			continue
		}
		for _, path := range slices.Backward(sortedKeys(f.APIFields)) { // fields before their objects
			value := valueAt(client, path)
			if value == nil {
				continue
			}
			setValueAt(client, path, nil)
			if object, isObject := value.(map[string]any); isObject && f.APIFields[path] == "" {
				maps.Copy(client, object)
			} else {
				client[cmp.Or(f.APIFields[path], path)] = value
			}
		}
	}
}

func (f *format) isFromAPI(client any) bool {
	return f.APIMarker != "" && valueAt(client, f.APIMarker) != nil
}

// terraformClients returns the clients in the modules of a Terraform state. An application of Zitadel also gets the
// fields of its project that limit logins.
func terraformClients(modules []map[string]any) (clients []map[string]any) {
	projects := map[string]any{}
	for ; len(modules) > 0; modules = append(modules[1:], objects(modules[0]["child_modules"])...) {
		for _, resource := range objects(modules[0]["resources"]) {
			switch values := resource["values"]; resource["type"] {
			case "okta_app_oauth", "zitadel_application_oidc":
				clients = append(clients, objects([]any{values})...)
			case "zitadel_project":
				projects[textOf(valueAt(values, "id"))] = values
			}
		}
	}
	for _, client := range clients {
		if project := projects[textOf(client["project_id"])]; project != nil {
			for _, check := range []string{"project_role_check", "has_project_check"} {
				client[check] = isOn(valueAt(project, check))
			}
		}
	}
	return clients
}

// uaaConfigs converts the UAA properties in a BOSH manifest, or in a part of one, to the form of uaa.yml.
func uaaConfigs(document map[string]any) (configs []map[string]any) {
	blocks := []any{document["uaa"], valueAt(document, "properties.uaa")}
	if valueAt(document, "jwt.policy") != nil {
		blocks = append(blocks, document)
	}
	for _, group := range objects(document["instance_groups"]) {
		for _, job := range objects(group["jobs"]) {
			if job["name"] == "uaa" { // other jobs use uaa.clients for their own credentials
				blocks = append(blocks, cmp.Or(valueAt(job, "properties.uaa"), valueAt(group, "properties.uaa")))
			}
		}
	}

	for _, block := range objects(blocks) {
		if block["clients"] != nil {
			config := maps.Clone(block)
			delete(config, "clients")
			setValueAt(config, "oauth.clients", block["clients"])
			delete(config, "user")
			setValueAt(config, "oauth.user.authorities", cmp.Or(valueAt(block, "user.authorities"), any(rules.UAAGroupsInBOSH)))
			if placeholder, isText := block["user"].(string); isText {
				setValueAt(config, "oauth.user", placeholder)
			}
			config["jwt"] = map[string]any{"token": block["jwt"]}
			configs = append(configs, config)
		}
	}
	return configs
}

const springPrefix = `(?i)^spring[._]security[._]oauth2[._]authorization[-_]?server[._]`

var (
	springProfile = lazy.Regexp(`(?i)^spring\.config\.activate\.on[-_]?profile$`)
	springIssuer  = lazy.Regexp(springPrefix + `issuer$`)
	// springClientProperty captures the client's key (in one of three groups), the section, the name, and
	// the index of a list item. Underscores separate the parts of an environment variable.
	springClientProperty = lazy.Regexp(springPrefix + `client(?:\.?\[(.+?)\]|\.([^.]+)|_([^_]+))[._]` +
		`(?:(registration[._]|token\.|(?-i:TOKEN_)))?(.+?)(\[\d+\]|[._]\d+_?)?$`)
)

// nestSpringProperties rewrites the properties of Spring Authorization Server as nested objects. Spring
// also accepts dotted keys at any level, indexed list items, and the names of environment variables.
func nestSpringProperties(document map[string]any) {
	properties := map[string]any{}
	takeSpringProperties(document, "", properties)

	var profile any
	for key, value := range properties {
		if springProfile().MatchString(key) {
			profile = value
			delete(properties, key)
		}
	}

	// Sorting by length first puts item [9] before item [10].
	keys := slices.SortedFunc(maps.Keys(properties), func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	clients := map[string]any{}
	for _, key := range keys {
		value, match := properties[key], springClientProperty().FindStringSubmatch(key)
		if match == nil {
			setValueAt(document, "spring.security.oauth2.authorizationserver.issuer", value)
			continue
		}
		name, path, isItem := match[1]+match[2]+match[3], match[5], match[6] != ""
		if section := strings.TrimRight(match[4], "._"); section != "" {
			path = strings.ToLower(section) + "." + path
		}
		if clients[name] == nil {
			clients[name] = map[string]any{}
			if profile != nil {
				clients[name] = map[string]any{"on-profile": profile}
			}
		}

		switch text, isText := value.(string); {
		case isItem:
			items, _ := valueAt(clients[name], path).([]any)
			value = append(items, value)
		case isText && normalize(path) == "registration.clientauthenticationmethods":
			var methods []any // only a list is reduced to its first item
			for _, method := range words(text) {
				methods = append(methods, method)
			}
			value = methods
		}
		setValueAt(clients[name].(map[string]any), path, value)
	}
	if len(clients) > 0 {
		setValueAt(document, "spring.security.oauth2.authorizationserver.client", clients)
	}
}

// takeSpringProperties moves the issuer, the profile and the properties of clients from object to found,
// under their full keys.
func takeSpringProperties(object map[string]any, prefix string, found map[string]any) {
	for name, value := range object {
		key := prefix + name
		if !strings.HasPrefix(strings.ToLower(key), "spring") {
			continue
		}
		if child, isObject := value.(map[string]any); isObject {
			takeSpringProperties(child, key+".", found)
		} else if springIssuer().MatchString(key) || springProfile().MatchString(key) || springClientProperty().MatchString(key) {
			found[key] = value
			delete(object, name)
		}
	}
}
