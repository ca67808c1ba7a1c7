package loginrules

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/reader"
)

func TestHideRoles(t *testing.T) {
	const (
		person = `{"name":"Ana","address":{},"realm_access":{"roles":["admin","user"]},
			"resource_access":{"web":{"roles":["own"]},"a.b":{"roles":["read","write"]},"hr":{"roles":["user"]}}}`
		ownRoles = `{"name":"Ana","address":{},"resource_access":{"web":{"roles":["own"]}}}`
		repeated = `{"realm_roles":["user"],"scopes":{"jwt":{"claims":{"groups":"realm_access.roles"}}}}`
	)
	for name, c := range map[string]struct{ setting, scopes, token, want string }{
		"no setting":          {``, "", person, person},
		"a removed setting":   {`null`, "", person, person},
		"no roles":            {`{}`, "", person, ownRoles},
		"an unknown field":    {`{"realm_roles":["user"],"roles":[]}`, "", person, ownRoles},
		"not an object":       {`false`, "", person, ownRoles},
		"a scope not granted": {`{"scopes":{"manage":{"realm_roles":["admin"]}}}`, "other", person, ownRoles},
		"a granted scope": {`{"scopes":{"manage":{"realm_roles":["admin"]}}}`, "other manage",
			`{"realm_access":{"roles":["admin","user"]}}`, `{"realm_access":{"roles":["admin"]}}`},
		"listed roles": {`{"realm_roles":["user","unheld"],"client_roles":{"a.b":["read"]}}`, "", person,
			`{"name":"Ana","address":{},"realm_access":{"roles":["user"]},"resource_access":{"web":{"roles":["own"]},"a.b":{"roles":["read"]}}}`},
		"dotted names": {`{"realm_roles":["user"]}`, "",
			`{"realm_access.roles":["admin","user"],"resource_access.hr.roles":["user"]}`, `{"realm_access.roles":["user"]}`},
		"unexpected shapes": {`{"realm_roles":["user"]}`, "",
			`{"realm_access":{"roles":"admin"},"resource_access":[{"hr":{"roles":["boss"]}}]}`, `{}`},
		"a claim that repeats roles": {repeated, "jwt", `{"groups":["admin","user"]}`, `{"groups":["user"]}`},
		"a single repeated role":     {repeated, "jwt", `{"groups":"user"}`, `{"groups":"user"}`},
		"the claim of another scope": {repeated, "teams", `{"groups":["sales"]}`, `{"groups":["sales"]}`},
	} {
		t.Run(name, func(t *testing.T) {
			client := &reader.Client{ClientID: "web", Settings: Settings{}}
			if c.setting != "" {
				client.Settings[VisibleRolesSetting] = json.RawMessage(c.setting)
			}
			var token map[string]any
			require.NoError(t, json.Unmarshal([]byte(c.token), &token))

			got, _ := json.Marshal(HideRoles(client, strings.Fields(c.scopes), token))
			assert.JSONEq(t, c.want, string(got))
			after, _ := json.Marshal(token)
			assert.JSONEq(t, c.token, string(after), "the argument")
		})
	}
}
