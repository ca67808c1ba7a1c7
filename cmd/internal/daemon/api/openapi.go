package api

import (
	"encoding/json"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/changes"
	"github.com/cpctl/cpctl/cmd/internal/command/keys"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// object is a JSON object. Its fields are encoded in sorted order.
type object = map[string]any

// OpenAPI returns the OpenAPI 3.1 description of the routes. Document schemas come from package
// fields, and the other schemas are derived from the Go response types.
func OpenAPI() ([]byte, error) {
	paths := object{}
	for _, r := range routes {
		method, path, _ := strings.Cut(r.pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path].(object)[strings.ToLower(method)] = r.operation(path)
	}
	all, err := schemas()
	if err != nil {
		return nil, err
	}
	return output.JSON(object{
		"openapi": "3.1.0",
		"info": object{
			"title":       "cpctl",
			"version":     store.FormatVersion,
			"description": "The HTTP API of a cpctl node, served on its port and its unix socket. Later versions may add response fields, but do not remove them.",
		},
		"paths":      paths,
		"components": object{"schemas": all},
	})
}

var wildcard = regexp.MustCompile(`\{(\w+)\}`)

// operation returns the OpenAPI operation object for the route.
func (r route) operation(path string) object {
	parameters := []object{}
	for _, name := range wildcard.FindAllStringSubmatch(path, -1) {
		parameters = append(parameters, object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for _, p := range r.query {
		param := object{"name": p.name, "in": "query", "description": p.summary, "schema": object{"type": p.kind}}
		if strings.HasSuffix(p.name, ".") { // any suffix is allowed
			param["name"] = p.name + "KEY"
		}
		parameters = append(parameters, param)
	}
	if strings.HasSuffix(path, "/apply") {
		parameters = append(parameters, object{
			"name": "Idempotency-Key", "in": "header", "description": "ID of the request. Retries with the same ID take effect only once.",
			"schema": object{"type": "string", "pattern": `^"?[A-Za-z0-9._-]{1,64}"?$`},
		})
	}

	op := object{
		"operationId": r.id,
		"summary":     r.summary,
		"responses": object{
			strconv.Itoa(http.StatusOK): object{"description": "Success.", "content": jsonOf(r.responseSchema)},
			"default":                   object{"description": "An error, in the format that commands print with -o json.", "content": jsonOf("error")},
		},
	}
	if r.responseSchema == "event" {
		op["responses"].(object)["200"] = object{"description": "JSON lines, or server-sent events with the same JSON as their data.", "content": object{
			"application/jsonl": object{"schema": ref(r.responseSchema)},
			"text/event-stream": object{"schema": object{"type": "string"}},
		}}
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	if r.requestSchema != "" {
		content := jsonOf(r.requestSchema)
		if r.requestSchema == "manifests" {
			content["application/yaml"] = content["application/json"]
		}
		op["requestBody"] = object{"required": true, "content": content}
	}
	return op
}

func jsonOf(schema string) object { return object{"application/json": object{"schema": ref(schema)}} }

func ref(schema string) object { return object{"$ref": "#/components/schemas/" + schema} }

// schemas returns all request and response schemas by name.
func schemas() (object, error) {
	all := object{
		"secret":     schemaOf(reflect.TypeFor[secretCheck]()),
		"difference": schemaOf(reflect.TypeFor[difference.Document]()),
		"key":        schemaOf(reflect.TypeFor[keys.Item]()),
		"event":      eventSchema(),
		"jwks": object{"type": "object", "required": []string{"keys"}, "properties": object{
			"keys": object{"type": "array", "items": object{"type": "object"}},
		}},
		"error": object{"type": "object", "required": []string{"error"}, "properties": object{"error": object{
			"type": "object", "required": []string{"code", "message", "retryable"},
			"properties": object{
				"code":      object{"type": "string", "description": "Machine-readable error code."},
				"message":   object{"type": "string"},
				"hint":      object{"type": "string", "description": "Suggestion for resolving the error."},
				"fields":    object{"type": "array", "items": schemaOf(reflect.TypeFor[cli.Fault]())},
				"retryable": object{"type": "boolean"},
			},
		}}},
	}
	answer := schemaOf(reflect.TypeFor[cluster.SecretAnswer]())
	properties := answer["properties"].(object)
	properties["format_version"] = object{"type": "string"}
	properties["kind"] = object{"const": "secret_check"}
	all["secret_check"] = answer

	var documents []object
	for _, kind := range []string{"tenant", "client", "scope"} {
		if err := addDocument(all, kind); err != nil {
			return nil, err
		}
		documents = append(documents, ref(kind))
	}
	all["manifests"] = object{
		"description": "One or more objects, as in a manifest for cpctl apply.",
		"anyOf":       append(slices.Clip(documents), object{"type": "array", "items": object{"anyOf": documents}}),
	}
	for _, kind := range []string{"tenant", "client", "scope", "key"} {
		list := schemaOf(reflect.TypeFor[cli.Listing]())
		properties := list["properties"].(object)
		properties["kind"] = object{"const": kind + "_list"}
		properties["items"] = object{"type": "array", "items": ref(kind)}
		all[kind+"_list"] = list
	}
	return all, nil
}

// eventSchema returns the schema of an event from /v1/changes. Only the type is required, because the
// other fields depend on it.
func eventSchema() object {
	schema := schemaOf(reflect.TypeFor[changes.Event]())
	schema["required"] = []string{"type"}
	schema["properties"].(object)["type"] = object{"enum": []string{"change", "reset", "object", "progress"}}
	return schema
}

// addDocument adds the schema of a document kind, and the definitions that it refers to. It allows
// additional properties, because later versions may add response fields.
func addDocument(all object, kind string) error {
	b, err := json.Marshal(fields.Schema(kind))
	if err != nil {
		return err
	}
	text := strings.ReplaceAll(string(b), `"#/$defs/`, `"#/components/schemas/form_`)
	text = strings.ReplaceAll(text, `"additionalProperties":false,`, "")
	var schema object
	if err := json.Unmarshal([]byte(text), &schema); err != nil {
		return err
	}

	for name, form := range schema["$defs"].(object) {
		all["form_"+name] = form
	}
	delete(schema, "$defs")
	delete(schema, "$schema")
	if kind == "client" {
		schema["properties"].(object)["client_secret"] = object{
			"description": "Requests only: the client's secret, or hashes of it.",
			"type":        []string{"string", "object", "null"}, "writeOnly": true,
		}
	}
	all[kind] = schema
	return nil
}

// schemaOf returns the schema of a Go type's JSON encoding.
func schemaOf(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[store.Time]():
		return object{"type": []string{"string", "null"}, "format": "date-time"}
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	}

	switch t.Kind() {
	case reflect.Pointer:
		return schemaOf(t.Elem())
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Slice:
		return object{"type": "array", "items": schemaOf(t.Elem())}
	case reflect.Struct:
		properties, required := object{}, []string{}
		for _, f := range reflect.VisibleFields(t) {
			name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.Anonymous || !f.IsExported() || name == "-" {
				continue
			}
			properties[name] = schemaOf(f.Type)
			if !strings.Contains(options, "omitempty") {
				required = append(required, name)
			}
		}
		slices.Sort(required)
		return object{"type": "object", "properties": properties, "required": slices.Compact(required)}
	}
	return object{"type": "integer"}
}
