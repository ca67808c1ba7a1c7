package loginrules

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/reader"
)

// clientSettings maps settings to a part of their only mistake, or to "".
var clientSettings = map[string]string{
	`{"cpctl/keycloak": {"realm_roles": ["a"], "client_roles": {"api": ["b"]}, "withheld_scopes": ["admin"]}}`: "",
	`{"cpctl/role-audiences": false, "cpctl/service-claims": {"email_verified": false, "n": {"sub": 1}}}`:      "",

	`{"cpctl/keycloak": null, "cpctl/old": null, "cpctl_team": 1}`:           "",
	`{"cpctl/keycloak": true}`:                                               "must be an object",
	`{"cpctl/keycloak": {"realm_roles": "admin"}}`:                           "realm_roles must be a list",
	`{"cpctl/keycloak": {"client_roles": {"api": "b"}}}`:                     "for each API",
	`{"cpctl/keycloak": {"witheld_scopes": []}}`:                             `unknown field "witheld_scopes"`,
	`{"cpctl/keycloak": {"withheld_scopes": ["admn"]}}`:                      "no such scope",
	`{"cpctl/keycloak": {"client_roles": {"withheld_scopes": ["a"]}}}`:       "indentation",
	`{"withheld_scopes": ["admin"]}`:                                         "withholds nothing",
	`{"cpclt/keycloak": {"withheld_scopes": ["admin"]}}`:                     "withholds nothing",
	`{"cpctl/keyclaok": {}}`:                                                 "is ignored",
	`{"CPCTL.keycloak": {}}`:                                                 "is ignored",
	`{"cpctl/role-audiences": "true"}`:                                       "without quotes",
	`{"cpctl/service-claims": ["a"]}`:                                        "not an object",
	`{"cpctl/service-claims": {"AUD": "a"}}`:                                 `"AUD"`,
	`{"cpctl/service-claims": {"secret_ref": "a"}}`:                          `"secret_ref"`,
	`{"cpctl/service-claims": {"Realm_Access": {}}}`:                         `"Realm_Access"`,
	`{"cpctl/service-claims": {"realm_access.roles": []}}`:                   `"realm_access.roles"`,
	`{"cpctl/service-claims": {"email_verified": "true"}}`:                   `"email_verified"`,
	`{"cpctl/service-claims": {"email_verified": [true]}}`:                   `"email_verified"`,
	`{"cpctl/visible-roles": {"scopes": {"admin": {"realm_roles": ["a"]}}}}`: "",
	`{"cpctl/visible-roles": {"realm_role": ["a"]}}`:                         "sees only its own roles",
	`{"cpctl_visible_roles": {}}`:                                            "is ignored",
	`{"cpctl/service-claims": {"a": {"b": {"sealed": true}}}}`:               `"a"`,
}

func isAdmin(scope string) bool { return scope == "admin" }

func TestClientSettingMistakes(t *testing.T) {
	for text, want := range clientSettings {
		var settings Settings
		err := json.Unmarshal([]byte(text), &settings)
		assert.NoError(t, err, text)
		got := ClientSettingMistakes(settings, isAdmin)
		assert.Len(t, got, min(len(want), 1), text)
		assert.Contains(t, strings.Join(got, ""), want, text)
	}
}

func FuzzClientSettings(f *testing.F) {
	for text := range clientSettings {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var settings Settings
		if json.Unmarshal(text, &settings) != nil {
			return
		}
		if _, err := ParseService(settings); len(ClientSettingMistakes(settings, isAdmin)) == 0 && err != nil {
			t.Errorf("no warning about %v", err)
		}
		var seen struct { // by an API whose decoder ignores case
			Sub, Aud, Typ any
			Roles         any  `json:"realm_access"`
			Verified      bool `json:"email_verified"`
		}
		fixed, _ := json.Marshal(ServiceClaims(settings))
		if err := json.Unmarshal(fixed, &seen); err != nil || !reflect.ValueOf(seen).IsZero() {
			t.Errorf("the fixed claims are %s", fixed)
		}
	})
}

// A gate must find exactly the roles that the provider puts into a token.
func TestServiceRolesSurviveAToken(t *testing.T) {
	random, names := rand.New(rand.NewPCG(1, 2)), []string{"a", "A", "a.b", "roles", "ü"}
	some := func() []string {
		return slices.DeleteFunc(slices.Clone(names), func(string) bool { return random.IntN(2) == 0 })
	}
	for range 200 {
		service := KeycloakService{RealmRoles: some(), ClientRoles: map[string][]string{}}
		for _, api := range some() {
			service.ClientRoles[api] = some()
		}
		var token map[string]any
		text, _ := json.Marshal(service.RoleClaims())
		if err := json.Unmarshal(text, &token); err != nil {
			t.Fatal(err)
		}
		roles := Roles(token["realm_access"], token["resource_access"])
		for _, api := range append(names, "") {
			for _, name := range names {
				if r := (Role{api, name}); service.Has(r) != slices.Contains(roles, r) {
					t.Fatalf("%+v and %s disagree about %+v", service, text, r)
				}
			}
		}
	}
}

func TestRoleAudienceNeedsTheModeAndAnOperatorsClient(t *testing.T) {
	token := KeycloakService{ClientRoles: map[string][]string{"api": {"a", "b"}, "app": {"a"}, "none": {}}}.RoleClaims()
	for _, c := range []struct {
		mode, setting string
		registered    bool
		want          string
	}{{"true", "true", false, "api"}, {"false", "true", false, ""}, {"true", `"true"`, false, ""}, {"true", "true", true, ""}} {
		tenant := &reader.Tenant{Settings: Settings{KeycloakSetting: []byte(c.mode)}}
		client := &reader.Client{ClientID: "app", Registered: c.registered, Settings: Settings{RoleAudiencesSetting: []byte(c.setting)}}
		if got := RoleAudience(tenant, client, token); strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
