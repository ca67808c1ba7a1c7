//go:build linux || darwin

package apply_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPruneNamesWhatTheCheckoutMayLack(t *testing.T) {
	remove := func(j jobs) { require.NoError(j.t, os.RemoveAll("config/team")) }
	blank := func(j jobs) { j.write("config/team/a.yaml", "\n") }
	emptyDirectory := func(j jobs) { require.NoError(j.t, os.Remove("config/team/a.yaml")) }
	linkText := func(j jobs) {
		require.NoError(j.t, os.Rename("config/team", "shared"))
		j.write("config/team", "../shared")
	}
	rename := func(j jobs) { require.NoError(j.t, os.Rename("config/team/a.yaml", "config/team/a.off")) }
	otherFiles := func(j jobs) {
		emptyDirectory(j)
		j.write("config/team/.gitkeep", "")
		j.write("config/NOTES", "team\n")
	}

	for _, tt := range []struct {
		name, manifest string
		damage         func(jobs)
		want           string // the pattern of the warning; empty if there is none
	}{
		{"blank file", webClient, blank, `deletes 1 object;.* nothing in config/team/a.yaml`},
		{"empty directory", webClient, emptyDirectory, `deletes 1 object;.* nothing in config/team/`},
		{"link as text", webClient, linkText, `deletes 1 object;.* config/team \(a link`},
		{"removed directory", webClient, remove, ""},
		{"other files", webClient, otherFiles, ""},
		{"blank file of a built-in scope", emailScope, blank, `resets 1 built-in scope;.* nothing in config/team/a.yaml`},
		{"blank file of a narrowed scope", "{kind: scope, tenant: acme, name: email, claims: [email]}", blank, `resets 1 built-in scope;.* nothing in`},
		{"empty directory of a built-in scope", emailScope, emptyDirectory, `resets 1 built-in scope;.* nothing in config/team/`},
		{"renamed file of a built-in scope", emailScope, rename, `resets scope/acme/email, .* config/team/a.off`},
		{"removed file of a built-in scope", emailScope, remove, ""},
		{"updated scope beside a blank file", emailScope, func(j jobs) {
			j.write("config/team/a.yaml", strings.Replace(emailScope, "implicit", "never", 1))
			j.write("config/blank.yaml", "")
		}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			j := newJobs(t)
			j.write("config/orders.yaml", ordersScope)
			j.write("config/team/a.yaml", tt.manifest)
			j.must("apply -f config")
			tt.damage(j)

			for _, command := range []string{"diff", "apply --yes"} {
				r := j.run(command+" -f config --prune --stop-on-warning --quiet", nil)
				require.Zero(t, r.Code, r.Err)
				if tt.want == "" {
					assert.Empty(t, r.Err, command)
					continue
				}
				assert.Regexp(t, tt.want, r.Err, command)
				assert.Equal(t, 1, strings.Count(r.Err, "warning:"), r.Err)
			}
			j.must("diff -f config --prune --exit-code")
		})
	}
}

func TestPruneOfABuiltInScopeNamesItsWithheldClaimsWithoutStopping(t *testing.T) {
	j := newJobs(t)
	j.write("orders.yaml", ordersScope)
	j.write("email.yaml", "{kind: scope, tenant: acme, name: email, claims: [email, upn]}")
	j.must("apply -f orders.yaml -f email.yaml --guard-access")

	r := j.run("apply -f orders.yaml --prune --guard-access --stop-on-warning", nil)
	require.Zero(t, r.Code, r.Err)
	assert.Regexp(t, `warning: scope/acme/email: .* withheld .*: email_verified\n`, r.Err)
	assert.Regexp(t, `"claims": \[\s*"email"\s*\]`, j.run("scope get email -t acme -o json", nil).Out)
}

func TestSchemaInADirectoryIsSkipped(t *testing.T) {
	j := newJobs(t)
	j.write("config/web.yaml", webClient)
	j.write("config/client.schema.json", j.run("schema client", nil).Out)
	j.write("config/all.schema.json", j.run("schema", nil).Out)
	for _, command := range []string{"lint", "client create --dry-run", "diff", "apply --prune"} {
		j.must(command + " -f config --stop-on-warning")
	}
	j.must("client get acme/web")

	assert.Equal(t, 2, j.run("diff -f config/client.schema.json", nil).Code, "a schema that -f names")
	for name, content := range map[string]string{
		"a manifest with $schema": `{"$schema": "https://json-schema.org/draft/2020-12/schema", "kind": "scope", "tenant": "acme", "name": "a"}`,
		"another program's file":  `{"$schema": "https://example.com/json-schema.org/config.json"}`,
	} {
		j.write("config/other.json", content)
		r := j.run("diff -f config", nil)
		assert.Equal(t, 2, r.Code, name)
		assert.Contains(t, r.Err, "config/other.json", name)
	}
}
