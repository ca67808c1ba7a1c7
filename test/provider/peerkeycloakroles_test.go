//go:build integration && linux

package provider

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// TestPeerKeycloakRoleClaims checks that the import disables a client without full scope exactly if the provider would
// give it other roles than Keycloak does. Each client has a twin with full scope, which gets what an SSO would send.
func TestPeerKeycloakRoleClaims(t *testing.T) {
	long.Peer(t)
	type object = map[string]any
	mapper := func(kind, claim string, settings ...string) object {
		config := object{"claim.name": claim, "multivalued": "true", "access.token.claim": "true"}
		for pair := range slices.Chunk(settings, 2) {
			config["usermodel."+kind+"RoleMapping."+pair[0]] = pair[1]
		}
		return object{"name": kind, "protocol": "openid-connect", "protocolMapper": "oidc-usermodel-" + kind + "-role-mapper", "config": config}
	}
	const standard = "realm_access.roles"
	ofRealm := mapper("realm", "roles")
	ofClient := func(id string) object { return mapper("client", "roles", "clientId", id) }
	cases := []struct {
		client, claim string
		ofScope, own  []object
		want          string // the roles that Keycloak gives the client
	}{
		{"plain", "roles", []object{ofRealm}, nil, "customer"},
		{"plain-own", "roles", []object{ofClient("plain-own")}, nil, "editor"},
		{"realm-first", "roles", []object{ofRealm, ofClient("realm-first")}, nil, "customer editor"},
		{"client-first", "roles", []object{ofClient("client-first"), ofRealm}, nil, "customer editor"},
		{"flat", "roles", []object{mapper("client", "roles")}, nil, "editor"},
		{"prefix", "roles", []object{mapper("realm", "roles", "rolePrefix", "ROLE_")}, nil, "ROLE_customer"},
		{"own-mapper", "roles", []object{ofRealm}, []object{ofClient("own-mapper")}, "customer editor"},
		{"standard", standard, []object{mapper("realm", standard)}, []object{mapper("client", standard, "clientId", "standard")}, "customer editor"},
		{"standard-prefix", standard, []object{mapper("realm", standard, "rolePrefix", "ROLE_")}, nil, "ROLE_customer"},
	}

	var clients, scopes, mappings []object
	defined, held := object{"hr": []object{{"name": "boss"}}}, object{"hr": []string{"boss"}}
	clients = append(clients, object{"clientId": "hr", "secret": realmSecret})
	for _, c := range cases {
		for id, fullScope := range map[string]bool{c.client: false, c.client + "-sso": true} {
			clients = append(clients, object{"clientId": id, "secret": realmSecret, "redirectUris": []string{appCallback},
				"fullScopeAllowed": fullScope, "defaultClientScopes": []string{c.client}, "protocolMappers": c.own})
		}
		scopes = append(scopes, object{"name": c.client, "protocol": "openid-connect", "protocolMappers": c.ofScope})
		mappings = append(mappings, object{"client": c.client, "roles": []string{"customer"}})
		defined[c.client], held[c.client] = []object{{"name": "editor"}}, []string{"editor"}
	}
	realm, err := json.Marshal(object{
		"realm": "acme", "enabled": true, "clients": clients, "clientScopes": scopes, "scopeMappings": mappings,
		"roles": object{"realm": []object{{"name": "admin"}, {"name": "customer"}}, "client": defined},
		"users": []object{{
			"username": "ana", "enabled": true, "email": "ana@acme.example", "firstName": "Ana", "lastName": "Test",
			"credentials": []object{{"type": "password", "value": realmSecret}}, "realmRoles": []string{"admin", "customer"}, "clientRoles": held,
		}},
	})
	must(t, err)

	home, dir, address := t.TempDir(), t.TempDir(), live.ReserveAddress(t)
	must(t, os.CopyFS(home, os.DirFS(installedAt(t, "CPCTL_TEST_KEYCLOAK"))))
	must(t, os.MkdirAll(home+"/data/import", 0o700))
	export := writeFile(t, home, "data/import/acme-realm.json", string(realm))
	importer := exec.Command(live.Self(), "import", export, "-t", "acme", "--keycloak-mode", "--out", dir+"/config")
	importer.Env = live.Environ(dir)
	if out, err := importer.CombinedOutput(); err != nil {
		t.Fatalf("import: %v\n%s", err, out)
	}

	host, port, _ := strings.Cut(address, ":")
	cmd := exec.Command(home+"/bin/kc.sh", "start", "--optimized", "--import-realm", "--cache=local", "--http-enabled=true",
		"--http-host="+host, "--http-port="+port, "--hostname=http://"+address)
	cmd.Env = live.Environ(dir, "JAVA_HOME="+installedAt(t, "JAVA_HOME"), "JAVA_OPTS="+shortLivedJVM)
	startJVM(t, cmd, "Listening on")
	keycloak := &company{endpoints: "http://" + address + "/realms/acme/protocol/openid-connect"}

	for _, c := range cases {
		t.Run(c.client, func(t *testing.T) {
			logIn := func(id string) (token object) {
				response := keycloak.tryLogin(t, realmClient{ClientID: id, RedirectURIs: []string{appCallback}}, "ana", "").want(http.StatusOK)
				must(t, json.Unmarshal([]byte(response.tokenPart("access_token", 1).text), &token))
				return token
			}
			rolesIn := func(token object) string {
				var value any = token
				for name := range strings.SplitSeq(c.claim, ".") {
					parent, _ := value.(object)
					value = parent[name]
				}
				roles, isFiltered := value.([]string)
				if !isFiltered {
					roles = claims.Texts(value)
				}
				return strings.Join(slices.Compact(slices.Sorted(slices.Values(roles))), " ")
			}
			assert.Equal(t, c.want, rolesIn(logIn(c.client)), "the roles at Keycloak")

			var manifest object
			must(t, yaml.Unmarshal([]byte(readFile(t, fmt.Sprintf("%s/config/tenants/acme/clients/%s.yaml", dir, c.client))), &manifest))
			settings, err := json.Marshal(manifest["settings"])
			must(t, err)
			client := &reader.Client{ClientID: c.client}
			must(t, json.Unmarshal(settings, &client.Settings))
			sent := logIn(c.client + "-sso")
			filtered := rolesIn(loginrules.HideRoles(client, []string{c.client}, sent))
			t.Logf("the SSO sends %q, of which the provider would pass on %q", rolesIn(sent), filtered)
			assert.Equal(t, filtered != c.want, manifest["enabled"] == false, "whether the client is disabled")
		})
	}
}
