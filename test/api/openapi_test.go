package api

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// Code generators need a type for each field, and make a field with a default required.
func TestOpenAPIFieldsHaveTypesAndNoDefaults(t *testing.T) {
	anyValue := []string{"old", "new", "added[]", "removed[]", "default", "value"} // the values in a diff can have any type
	var check func(path string, schema map[string]any)
	check = func(path string, schema map[string]any) {
		typed := schema["type"] != nil || schema["$ref"] != nil || schema["anyOf"] != nil
		if !typed && !slices.Contains(anyValue, path[strings.LastIndex(path, ".")+1:]) {
			t.Errorf("%s has no type", path)
		}
		if schema["default"] != nil {
			t.Errorf("%s has a default", path)
		}
		if items, ok := schema["items"].(map[string]any); ok {
			check(path+"[]", items)
		}
		properties, _ := schema["properties"].(map[string]any)
		for name, property := range properties {
			check(path+"."+name, property.(map[string]any))
		}
	}
	for name, schema := range openAPI().(map[string]any)["components"].(map[string]any)["schemas"].(map[string]any) {
		check(name, schema.(map[string]any))
	}
}

// A request may have nulls, durations in seconds, and all the fields of a response.
func TestOpenAPIRequestSchemasAcceptValidManifests(t *testing.T) {
	t.Parallel()
	node := socket(t, live.Found(t, 1).Nodes[0])
	for _, r := range []struct{ kind, path, body string }{
		{"tenant", "/v1/tenants", `{"slug": "acme", "issuer": null, "state": null, "token_policy": {"access_token_ttl": 600},
			"resources": [{"uri": "https://api.example"}], "login": {"upstream": "sso", "allow": [{"groups": "staff"}]}}`},
		{"scope", "/v1/tenants/acme/scopes", `{"name": "orders", "description": null}`},
		{"client", "/v1/tenants/acme/clients", `{"client_id": "batch", "id_token_ttl": null, "workload": {"issuer": "https://ci.example", "subject": "job"},
			"jwks_uri": "https://ci.example/jwks", "settings": {"theme": "dark"}}`},
	} {
		schema := "#/components/schemas/" + r.kind
		node.checkSchema(schema, "the request", []byte(r.body))
		created := node.want(201, "", "POST", r.path, r.body)
		node.checkSchema(schema, "the response", created.body)
		node.want(200, "", "GET", created.header.Get("Location"), "")
	}
}

// A client from openapi-typescript compiles in strict mode with the generator's default options, and works.
func TestOpenAPIGeneratesATypeScriptClient(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/typescript")); err != nil {
		t.Fatal(err)
	}
	live.InstallNPM(t, dir)
	description, err := filepath.Abs("../../docs/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) {
		t.Helper()
		program := exec.CommandContext(t.Context(), "node", args...)
		program.Dir = dir
		if out, err := program.CombinedOutput(); err != nil {
			t.Fatalf("node %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	run("node_modules/.bin/openapi-typescript", description, "-o", "schema.ts")
	run("node_modules/.bin/tsc", "--strict", "--skipLibCheck", "--target", "es2022", "--module", "nodenext", "client.ts")

	c := live.Found(t, 1)
	run("client.js", strings.TrimPrefix(c.Nodes[0].Server(), "unix:"))
	c.Must(c.Servers(0), "scope", "get", "orders", "-t", "acme")
}
