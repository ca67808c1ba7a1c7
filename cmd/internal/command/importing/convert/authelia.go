package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

func convertAutheliaIssuer(o *Object, n *Note, url any) {
	issuer := strings.TrimSuffix(textOf(url), "/")
	if !hasPlaceholder(issuer) {
		issuer = strings.ToLower(issuer)
	}
	o.target["issuer"] = issuer
	if cookies := objects(o.get("session.cookies")); len(cookies) > 1 {
		n.set(Changed, rules.Breaking, "each of the %d cookie domains has its own issuer, but a tenant has only one", len(cookies))
	}
}

// convertAutheliaPolicy reports the restriction that corresponds to a client's named policy. Authelia applies
// the first rule that matches, and otherwise the default policy.
func convertAutheliaPolicy(o *Object, n *Note, name any) {
	policies, _ := o.tenant.get("identity_providers.oidc.authorization_policies").(map[string]any)
	policy := policies[textOf(name)]
	allow, denies, exact := []map[string]string{}, false, true
	for _, rule := range objects(valueAt(policy, "rules")) {
		if rule["policy"] == "deny" {
			denies = true
			continue
		}
		subjects, isList := rule["subject"].([]any)
		if !isList {
			subjects = []any{rule["subject"]}
		}
		for _, subject := range subjects {
			if claims := autheliaClaims(subject); claims != nil && isEmpty(rule["networks"]) {
				allow = append(allow, claims)
			} else {
				exact = false
			}
		}
	}

	advice := restrictAdvice(kinds.Client, textOf(o.target["client_id"]), allow)
	deniesByDefault := valueAt(policy, "default_policy") == "deny"
	isUnknown := policy == nil && !slices.Contains([]string{"one_factor", "two_factor"}, textOf(name))
	o.limits.logins = denies || deniesByDefault || isUnknown
	o.limits.secondFactor = autheliaSecondFactor(textOf(name), policy)
	switch {
	case isUnknown:
		n.set(NotImported, rules.Decision, "the input does not define this policy, which may admit only some users; pass Authelia's whole configuration")
	case denies:
		n.set(NotImported, rules.Decision, "the policy denied some users; `login.restrict` cannot deny, so list those who may use the client there")
	case deniesByDefault && exact:
		n.set(NotImported, rules.Decision, "only some users could log in; %s", advice)
	case deniesByDefault:
		n.set(NotImported, rules.Decision, "only some users could log in; without the rules that need a network or several groups, %s", advice)
	}
}

// autheliaSecondFactor returns the [limits.secondFactor] of a policy, whose definition may be nil.
func autheliaSecondFactor(name string, definition any) string {
	outcomes := map[string]bool{name: true}
	if definition != nil {
		outcomes = map[string]bool{cmp.Or(textOf(valueAt(definition, "default_policy")), "two_factor"): true}
		for _, rule := range objects(valueAt(definition, "rules")) {
			outcomes[cmp.Or(textOf(rule["policy"]), "two_factor")] = true
		}
	}
	delete(outcomes, "deny")
	switch strings.Join(sortedKeys(outcomes), " ") {
	case "", "one_factor":
		return ""
	case "two_factor":
		return allUsers
	}
	return "policy " + name
}

// autheliaClaims converts a subject such as "group:admins", or a list of subjects that must all match, to a
// login rule. It returns nil if there is no such rule.
func autheliaClaims(subject any) map[string]string {
	all, isList := subject.([]any)
	if !isList {
		all = []any{subject}
	}
	var claims map[string]string
	for _, item := range all {
		kind, name, _ := strings.Cut(textOf(item), ":")
		claim := map[string]string{"group": "groups", "user": "preferred_username"}[kind]
		if claim == "" || claims[claim] != "" {
			return nil
		}
		if claims == nil {
			claims = map[string]string{}
		}
		claims[claim] = strings.TrimSpace(name)
	}
	return claims
}
