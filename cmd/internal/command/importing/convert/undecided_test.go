package convert

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// A variant is an export in which the placeholder ##X## stands for value.
type variant struct {
	position string
	value    any
	export   string
}

// variantsOf returns a variant for each value, list and object of an export. For a string that occurs several times, it
// adds one in which the placeholder replaces all of them.
func variantsOf(t *testing.T, export string) (variants []variant) {
	var root any
	require.NoError(t, json.Unmarshal([]byte(export), &root))
	add := func(position string, value any, setters ...func(any)) {
		for _, set := range setters {
			set("##X##")
			defer set(value)
		}
		variants = append(variants, variant{position, value, string(encode(root))})
	}

	occurrences := map[string][]func(any){}
	var visit func(position string, value any, set func(any))
	visit = func(position string, value any, set func(any)) {
		if set != nil {
			add(position, value, set)
		}
		switch v := value.(type) {
		case string:
			occurrences[v] = append(occurrences[v], set)
		case []any:
			for i, item := range v {
				visit(fmt.Sprintf("%s[%d]", position, i), item, func(item any) { v[i] = item })
			}
		case map[string]any:
			for _, name := range sortedKeys(v) {
				visit(position+"."+name, v[name], func(field any) { v[name] = field })
			}
		}
	}
	visit("", root, nil)
	for _, text := range sortedKeys(occurrences) {
		if len(occurrences[text]) > 1 {
			add("every "+text, text, occurrences[text]...)
		}
	}
	return variants
}

// accessOf lists what a client's manifest allows.
func accessOf(t *testing.T, o *Object) (access []string) {
	if o == nil || o.Rejected != "" || o.target["enabled"] == false {
		return nil
	}
	var manifest struct{ Settings loginrules.Settings }
	require.NoError(t, json.Unmarshal(o.Manifest, &manifest))
	service, err := loginrules.ParseService(manifest.Settings)
	require.NoError(t, err)

	scopes := loginrules.Without(o.list("scopes"), []string{"openid"})
	add := func(subject string, scopes []string) {
		access = append(access, "tokens for "+subject)
		for _, scope := range scopes {
			access = append(access, "scope "+scope+" for "+subject)
		}
		for _, api := range o.list("audience") {
			access = append(access, "audience "+api+" for "+subject)
		}
	}
	if o.logsInUsers() {
		add("users", scopes)
	}
	if o.hasGrant(store.GrantClientCredentials) {
		add("itself", loginrules.Without(scopes, append(service.WithheldScopes, "profile", "email", "address", "phone"))) // those reveal no user
	}
	return access
}

// checkPlaceholders fails if a placeholder at any position of an export gives the client a more than the value does.
func checkPlaceholders(t *testing.T, export string, options Options, literal *Result) {
	t.Helper()
	a := literal.byName["client/acme/a"]
	isLimited := len(a.Closed) > 0 || a.DisabledAtSource() || strings.Contains(string(a.Manifest), "withheld_scopes")
	if !isLimited || strings.Contains(export, "zitadel_project") { // Terraform's state refers to a project by its actual ID
		return
	}
	allowed := accessOf(t, a)
	withLogins := func(r *Result) (count int) {
		for o := range maps.Values(r.byName) {
			if o.Ref.Kind == kinds.Client && o.Rejected == "" && o.logsInUsers() {
				count++
			}
		}
		return count
	}
	for _, v := range variantsOf(t, export) {
		for _, options.Placeholders = range []bool{false, true} {
			r, err := Convert([]File{{Name: "export.json", Documents: []json.RawMessage{[]byte(v.export)}}}, options)
			if err != nil {
				continue // nothing is imported
			}
			if withLogins(r) < withLogins(literal) {
				continue // a client has lost its logins, and those were the reason for the closure
			}
			for _, item := range accessOf(t, r.byName["client/acme/a"]) {
				if item = strings.ReplaceAll(item, "${X}", textOf(v.value)); !slices.Contains(allowed, item) {
					t.Errorf("a placeholder for %s allows %s (Placeholders: %t) in %s", v.position, item, options.Placeholders, v.export)
					break
				}
			}
		}
	}
}

func TestClosingAnUndecidedClientSparesTheOthers(t *testing.T) {
	const (
		auth0    = `{"clients":[{"client_id":"a","app_type":"regular_web","callbacks":["https://a.example/cb"]},{"client_id":"b","app_type":%q,"callbacks":["https://b.example/cb"]}],%s}`
		grants   = `"clientGrants":[{"client_id":"a","audience":"https://ledger.example"},{"client_id":"b","audience":%q}],`
		keycloak = `{"realm":"r","clients":[{"clientId":"a","secret":"s","redirectUris":["https://a.example/cb"],%s},
			{"clientId":"b","secret":"s","redirectUris":["https://b.example/cb"],"serviceAccountsEnabled":true,"defaultClientScopes":["read"]}]%s}`
	)
	for name, export := range map[string]string{
		"a connection's clients, and a service": fmt.Sprintf(auth0, "non_interactive", `"connections":[{"enabled_clients":"##X##"}]`),
		"one of a connection's clients":         fmt.Sprintf(auth0, "regular_web", `"databases":[{"enabled_clients":["b","##X##"]}]`),
		"the policy of one API": fmt.Sprintf(auth0, "regular_web", fmt.Sprintf(grants, "shop")+
			`"resourceServers":[{"identifier":"https://ledger.example","consent_policy":"##X##"},{"identifier":"shop"}]`),
		"whether a grant has all scopes": fmt.Sprintf(auth0, "regular_web", `"clientGrants":[{"client_id":"a","audience":"api","allow_all_scopes":"##X##"}]`),
		"a limited client's mappers":     fmt.Sprintf(keycloak, `"fullScopeAllowed":false,"protocolMappers":"##X##"`, `,"roles":{"realm":[{"name":"admin"}]}`),
		"a policy for users, and a service": fmt.Sprintf(auth0, "non_interactive", fmt.Sprintf(grants, "https://ledger.example")+
			`"resourceServers":[{"identifier":"https://ledger.example","consent_policy":"##X##"}]`),
		"a part of an API's name": fmt.Sprintf(auth0, "regular_web", fmt.Sprintf(grants, "https://##DOMAIN##/api/v2/")+
			`"resourceServers":[{"identifier":"https://##X##.example","enforce_policies":true},{"identifier":"##OPEN##/"}]`),
		"one of Authelia's policies": `{"identity_providers":{"oidc":{"authorization_policies":{"p":{"rules":"##X##"}},"clients":[
			{"client_id":"a","redirect_uris":["https://a.example/cb"],"authorization_policy":"p"},
			{"client_id":"b","redirect_uris":["https://b.example/cb"],"authorization_policy":"one_factor"}]}}}`,
		"a chain of second factors": `{"staticClients":[{"id":"a","secret":"s","redirectURIs":["https://a.example/cb"],"mfaChain":"##X##"},
			{"id":"b","secret":"s","redirectURIs":["https://b.example/cb"]}]}`,
		"a client's attributes":    fmt.Sprintf(keycloak, `"attributes":"##X##"`, ``),
		"a part of a scope's name": fmt.Sprintf(keycloak, `"defaultClientScopes":["pay"]`, `,"scopeMappings":[{"clientScope":"p##X##","roles":["clerk"]}]`),
		"the name of a defined scope": fmt.Sprintf(keycloak, `"defaultClientScopes":["pay"]`,
			`,"clientScopes":[{"name":"##X##"},{"name":"read"}],"scopeMappings":[{"clientScope":"##X##","roles":["clerk"]}]`),
		"a service account": fmt.Sprintf(keycloak, `"serviceAccountsEnabled":true`,
			`,"users":[{"serviceAccountClientId":"a","enabled":"##X##"},{"serviceAccountClientId":"##OTHER##","enabled":true}]`),
		"a part of a deleted client's name": `{"delete":{"clients":["a##X##"]},"oauth":{"clients":{
			"a":{"secret":"s","authorized-grant-types":"client_credentials"},"b":{"secret":"s","authorized-grant-types":"client_credentials"}}}}`,
	} {
		for _, placeholders := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/%t", name, placeholders), func(t *testing.T) {
				r, err := Convert([]File{{Documents: []json.RawMessage{[]byte(export)}}}, Options{Tenant: "acme", Now: now, Placeholders: placeholders})
				require.NoError(t, err)
				assert.Contains(t, r.byName["client/acme/a"].Closed, closedClient)
				assert.NotEmpty(t, accessOf(t, r.byName["client/acme/b"]), "the other client")
				report := strings.Join(r.Report(false), "\n")
				assert.Regexp(t, `##X##\S* is a placeholder, so the import cannot tell who had access`, report)
				assert.Contains(t, report, "disabled, because a placeholder may hide a limit")
			})
		}
	}
}

// If all references to an API use the same placeholder, its limits are known, and only its audience is closed.
func TestClosingAnAPIThatAPlaceholderNames(t *testing.T) {
	export := strings.ReplaceAll(auth0API("regular_web", ``, `,"consent_policy":"transactional-authorization-with-mfa"`), `"api"`, `"##LEDGER##"`)
	closed := func(restrictions ...store.Restriction) []string {
		options := Options{Tenant: "acme", Now: now, Placeholders: true, Restrictions: func(string) []store.Restriction { return restrictions }}
		r, err := Convert([]File{{Documents: []json.RawMessage{[]byte(export)}}}, options)
		require.NoError(t, err)
		return r.byName["client/acme/a"].Closed
	}
	assert.Equal(t, []string{"resource ${LEDGER}"}, closed())
	assert.Empty(t, closed(store.Restriction{Resource: "${LEDGER}"}))
}

func TestClosingInKeycloakDependsOnUsersAndRoles(t *testing.T) {
	const realm = `{"realm":"r","defaultRole":{"name":"everyone"},"groups":[{"name":"guests"}],
		"roles":{"realm":[{"name":"everyone","composites":{"realm":[%q]}}],"client":{"hr":[{"name":"view"}]}},
		"scopeMappings":[{"clientScope":"offline_access","roles":["offline_access"]}],"clientScopeMappings":{"hr":[{"clientScope":"pay","roles":["view"]}]},
		"clients":[{"clientId":"a","secret":"s","redirectUris":["https://a.example/cb"],"optionalClientScopes":["offline_access","pay"]}],"users":[%s]}`
	const guest = `{"enabled":true,"groups":["/guests"]}`
	both := []string{"scope offline_access", "scope pay"}
	assert.Equal(t, []string{"scope pay"}, convertClientA(t, fmt.Sprintf(realm, "offline_access", "")).Closed, "a default role")
	assert.Equal(t, both, convertClientA(t, fmt.Sprintf(realm, "other", "")).Closed, "no default role")
	assert.Equal(t, both, convertClientA(t, fmt.Sprintf(realm, "offline_access", guest)).Closed, "a person without the default role")

	service := convertClientA(t, `{"realm":"r","users":[{"serviceAccountClientId":"a","enabled":false}],
		"clients":[{"clientId":"a","secret":"s","serviceAccountsEnabled":true,"standardFlowEnabled":false}]}`)
	assert.True(t, service.DisabledAtSource(), "a disabled service account")
}

func TestMayEqual(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"api", "api", true},
		{"api", "api2", false},
		{"##X##", "api", true},
		{"{{ printf \"%s\" .X }}", "api", true},
		{"https://$HOST/v1", "https://a.example/v1", true},
		{"https://$HOST/v1", "https://a.example/v2", false},
		{"old-((x))", "new-a", false},
		{"old-${X}", "$(env:Y)-a", true},
	} {
		assert.Equal(t, c.want, mayEqual(c.a, c.b), "%s and %s", c.a, c.b)
		assert.Equal(t, c.want, mayEqual(c.b, c.a), "%s and %s", c.b, c.a)
	}
}
