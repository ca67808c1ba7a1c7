package convert

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestKeycloakReportNamesClientsThatShareAClaim(t *testing.T) {
	const realm = `{"realm":"r","clients":[{"clientId":"a","secret":"s"%s},{"clientId":"b","secret":"s"%s}]}`
	const note = "decision tenant/acme: claim "
	const shared = note + "roles: the clients `a b` gave it different values"
	rolesAt := func(client string) string {
		return withMapper(clientRoleMapper, `"claim.name":"roles","usermodel.clientRoleMapping.clientId":"`+client+`"`)
	}
	emailFrom := func(attribute string) string {
		return withMapper(attributeMapper, `"claim.name":"email","jsonType.label":"String","user.attribute":"`+attribute+`"`)
	}
	for _, c := range []struct{ name, second, want string }{
		{"other roles", asApplication + rolesAt("b"), shared},
		{"a disabled client", `,"redirectUris":["https://b.example/*"]` + rolesAt("b"), shared},
		{"the same roles", asApplication + rolesAt("a"), "!" + note},
		{"a service", asService + rolesAt("b"), "!" + note},
		{"unlike a scope", asApplication + emailFrom("alias"), note + "email: the clients `b` and the scopes `email`"},
		{"like a scope", asApplication + emailFrom("email"), "!" + note},
	} {
		wantParts(t, c.name, describeInKeycloakMode(fmt.Sprintf(realm, asApplication+rolesAt("a"), c.second)), c.want)
	}
}

func TestKeycloakReportRestrictsOfflineAccessOnlyIfAClientHasIt(t *testing.T) {
	const realm = `{"realm":"r","users":[{"enabled":true}],"roles":{"realm":[{"name":"offline_access"}]},
		"scopeMappings":[{"clientScope":"offline_access","roles":["offline_access"]},{"clientScope":"pay","roles":["clerk"]}],
		"clients":[{"clientId":"account"},{"clientId":"a","secret":"s","optionalClientScopes":[%q]%s}]}`
	const restriction = `{"scope":"offline_access","allow":`
	for _, c := range []struct{ name, scope, client, want string }{
		{"an application", "offline_access", asApplication, restriction},
		{"disabled in the realm", "offline_access", asApplication + `,"enabled":false`, restriction},
		{"disabled by the import", "offline_access", `,"redirectUris":["https://a.example/*"]`, restriction},
		{"only a built-in client", "email", asApplication, "!" + restriction},
	} {
		document := fmt.Sprintf(realm, c.scope, c.client)
		wantParts(t, c.name, describeInKeycloakMode(document), c.want, `{"scope":"pay"`)
		wantParts(t, c.name+", without the mode", describe(convert("", document)), c.want)
	}
}

func TestKeycloakModeReportsHarmlessLossesAsNotices(t *testing.T) {
	const flows = `,"authenticationFlows":[{"id":"1","alias":"browser"},{"id":"2","alias":"otp"}]`
	const policies, overrides = "tenant/acme: clientPolicies.policies", "client/acme/a: authenticationFlowBindingOverrides"
	useFlow := func(id string) string {
		return `,"authenticationFlowBindingOverrides":{"direct_grant":"","browser":"` + id + `"}`
	}
	for _, c := range []struct{ name, client, realm, note, want string }{
		{"passwords", "", `,"passwordPolicy":"length(12)"`, "tenant/acme: passwordPolicy", "notice"},
		{"brute force", "", `,"bruteForceProtected":true`, "tenant/acme: bruteForceProtected", "notice"},
		{"lockout", "", `,"permanentLockout":true`, "tenant/acme: permanentLockout", "notice"},
		{"disabled policy", "", `,"clientPolicies":{"policies":[{"name":"p","enabled":false}]}`, policies, "notice"},
		{"enabled policy", "", `,"clientPolicies":{"policies":[{"enabled":false},{"enabled":true}]}`, policies, "decision"},
		{"default flow", useFlow("1"), flows, overrides, "notice"},
		{"other flow", useFlow("2"), flows, overrides, "decision"},
		{"other default", useFlow("1"), flows + `,"browserFlow":"otp"`, overrides, "decision"},
		{"unknown flow", useFlow("1"), "", overrides, "decision"},
	} {
		document := realmWith(asApplication+c.client, "", c.realm)
		wantParts(t, c.name, describeInKeycloakMode(document), c.want+" "+c.note)
		wantParts(t, c.name+", without the mode", describe(convert("", document)), "decision "+c.note)
	}
}

func TestKeycloakModePrintsGeneralNotesLast(t *testing.T) {
	files := []File{{Name: "export.json", Documents: []json.RawMessage{[]byte(realmWith(asApplication, "", ""))}}}
	r, err := Convert(files, Options{Tenant: "acme", KeycloakMode: true, Now: now})
	if err != nil {
		t.Fatal(err)
	}
	specific, last, _ := strings.Cut(strings.Join(r.Report(true), "\n"), sectionTitles[general])
	for _, field := range []string{"introspection", "audience parameter", "access tokens", "audience", "logout", "claims", "people"} {
		wantParts(t, "the earlier sections", specific, "! "+field+": ")
		wantParts(t, "the last section", last, " "+field+": ")
	}
	wantParts(t, "the last section", last, "logout: ", "!instead of `azp`")
	fixes, _, _ := strings.Cut(specific, sectionTitles[notices])
	wantParts(t, "the urgent sections", fixes, sectionTitles[actions], " issuer: ", " login: ", "!"+sectionTitles[decisions])
	wantParts(t, "the severities in JSON", describe(r, nil), "decision tenant/acme: logout: ", "action tenant/acme: claims: ")
}
