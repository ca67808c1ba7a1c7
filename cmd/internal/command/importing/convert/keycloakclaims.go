package convert

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
)

// This file computes the fixed claims of Keycloak's service accounts.

// serviceClaims returns the claims that were the same in all of a service's access tokens, and reports the others.
func (o *Object) serviceClaims(account map[string]any, held map[role]bool) any {
	r := o.tenant.keycloakRealm()
	if account == nil {
		account = map[string]any{"username": "service-account-" + o.Ref.Name, "serviceAccountClientId": o.Ref.Name}
	}
	defaults := slices.DeleteFunc(words(o.get("defaultClientScopes")), func(scope string) bool { return !r.permits(held, scope) })
	claims, lost := map[string]any{}, map[string]bool{}
	for _, m := range o.keycloakMappers(defaults) {
		if !isOn(m.get("access.token.claim")) || o.isHandledElsewhere(m) {
			continue
		}
		value, isFixed := m.valueFor(r, account)
		if isFixed && value == nil {
			continue
		}
		if name := cmp.Or(m.get("claim.name"), m.claim()); isFixed && isAllowedClaim(name, value) {
			setClaim(claims, name, value)
		} else {
			lost[cmp.Or(m.claim(), m.name)] = true
		}
	}
	if len(lost) > 0 {
		o.note("service account", NotImported, rules.Breaking, "its tokens lose these claims, so update the APIs that read them: %s", strings.Join(sortedKeys(lost), ", "))
	}

	for _, scope := range o.list("scopes") {
		addsClaim := func(m mapper) bool {
			value, _ := m.valueFor(r, account)
			return value != nil || m.kind == realmRoleMapper || m.kind == clientRoleMapper
		}
		addsRoles := len(r.scopeRoles[scope]) > 0 && scope != "offline_access" && !isOn(o.get("fullScopeAllowed"))
		isOptional := !slices.Contains(defaults, scope) && r.permits(held, scope)
		if isOptional && (addsRoles || slices.ContainsFunc(r.mappers[scope], addsClaim)) {
			o.note("scope "+scope, NotImported, rules.Breaking, "if the service requests this optional scope, its tokens may lack claims or roles that the scope added")
		}
	}
	return o.resolveValue("settings."+loginrules.ServiceClaimsSetting, claims)
}

// isAllowedClaim reports whether the cluster would store a service's claim, and the provider would issue it.
func isAllowedClaim(name string, value any) bool {
	claims := map[string]any{}
	setClaim(claims, name, value)
	root := sortedKeys(claims)[0]
	return loginrules.AllowsServiceClaim(root, claims[root]) && checkSettings(map[string]any{loginrules.ServiceClaimsSetting: claims}) == nil
}

// valueFor returns the value that m gave a service's claim, or nil if there is nothing to store. Unless isFixed is
// true, the value is unknown. Roles do not count as fixed, because a copy would remain when a role is removed.
func (m mapper) valueFor(r *realm, account map[string]any) (value any, isFixed bool) {
	var values []string
	isList := isOn(m.get("multivalued"))
	switch m.kind {
	case hardcodedClaimMapper:
		values = []string{m.get("claim.value")}
	case fullNameMapper:
		values = []string{strings.TrimSpace(textOf(account["firstName"]) + " " + textOf(account["lastName"]))}
	case sessionNoteMapper: // the other notes describe a login or the caller's address
		if normalize(m.get("user.session.note")) == "clientid" && m.claim() != "client_id" {
			values = []string{textOf(account["serviceAccountClientId"])}
		}
	case groupMapper:
		isList = true
		for _, group := range words(account["groups"]) {
			if group = path.Join("/", group); !isOn(m.get("full.path")) {
				group = path.Base(group)
			}
			values = append(values, group)
		}
	case attributeMapper, propertyMapper:
		switch name := m.get("user.attribute"); name {
		case "emailVerified":
			return isOn(account[name]), true
		case "username", "email":
			values = []string{strings.ToLower(textOf(account[name]))}
		case "id", "firstName", "lastName", "createdTimestamp", "enabled":
			values = []string{textOf(account[name])}
		default:
			values = r.attributeOf(account, name, isOn(m.get("aggregate.attrs")))
		}
	default:
		return nil, false
	}

	if len(values) == 0 || values[0] == "" {
		return nil, true
	}
	list := make([]any, len(values))
	for i, text := range values {
		list[i] = text
		if label := m.get("jsonType.label"); label != "" && label != "String" {
			decoder := json.NewDecoder(strings.NewReader(text))
			decoder.UseNumber()
			if !json.Valid([]byte(text)) || decoder.Decode(&list[i]) != nil {
				return nil, false
			}
		}
	}
	if isList {
		return list, true
	}
	return list[0], true
}

// attributeOf returns a user's values of an attribute. Those of groups and their ancestors count if the user has
// none, or if aggregate is true.
func (r *realm) attributeOf(user map[string]any, name string, aggregate bool) (values []string) {
	sources := []any{user["attributes"]}
	for _, group := range words(user["groups"]) {
		for group = path.Join("/", group); group != "/"; group = path.Dir(group) {
			sources = append(sources, r.groupAttributes[group])
		}
	}
	for _, source := range sources {
		attributes, _ := source.(map[string]any)
		list := attributes[name]
		if text, isText := list.(string); isText {
			list = []any{text}
		}
		if values = append(values, words(list)...); len(values) > 0 && !aggregate {
			return values
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// setClaim sets a claim, in whose name each unescaped dot starts a nested object. Like Keycloak, it merges lists.
func setClaim(claims map[string]any, name string, value any) {
	const escapedDot = "\x00"
	name, rest, isNested := strings.Cut(strings.ReplaceAll(name, `\.`, escapedDot), ".")
	name = strings.ReplaceAll(name, escapedDot, ".")
	if isNested {
		object, exists := claims[name].(map[string]any)
		if !exists {
			object = map[string]any{}
		}
		setClaim(object, rest, value)
		value = object
	} else if list, isList := value.([]any); isList {
		existing, _ := claims[name].([]any)
		value = slices.Concat(existing, list)
	}
	claims[name] = value
}
