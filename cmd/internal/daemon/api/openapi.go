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

// object is a JSON object. Its members are written in the order of their names.
type object = map[string]any

// OpenAPI returns the description of the routes (OpenAPI 3.1). The schemas of documents are those of package fields, and the
// others follow the types of the answers.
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
			"description": "The HTTP interface of a node, on its port and its unix socket. Members are only added to answers.",
		},
		"paths":      paths,
		"components": object{"schemas": all},
	})
}

var wildcard = regexp.MustCompile(`\{(\w+)\}`)

// operation describes a route.
func (r route) operation(path string) object {
	parameters := []object{}
	for _, name := range wildcard.FindAllStringSubmatch(path, -1) {
		parameters = append(parameters, object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for _, p := range r.query {
		one := object{"name": p.name, "in": "query", "description": p.summary, "schema": object{"type": p.kind}}
		if strings.HasSuffix(p.name, ".") { // the rest of the name is free
			one["name"] = p.name + "KEY"
		}
		parameters = append(parameters, one)
	}
	if strings.HasSuffix(path, "/apply") {
		parameters = append(parameters, object{
			"name": "Idempotency-Key", "in": "header", "description": "Id of the change. Repeated with the same one it takes effect once.",
			"schema": object{"type": "string", "pattern": `^"?[A-Za-z0-9._-]{1,64}"?$`},
		})
	}

	is := object{
		"operationId": r.id,
		"summary":     r.summary,
		"responses": object{
			strconv.Itoa(http.StatusOK): object{"description": "The answer.", "content": jsonOf(r.answers)},
			"default":                   object{"description": "An error, as commands print it with -o json.", "content": jsonOf("error")},
		},
	}
	if r.answers == "event" {
		is["responses"].(object)["200"] = object{"description": "Lines of JSON, or events with such data.", "content": object{
			"application/jsonl": object{"schema": ref(r.answers)},
			"text/event-stream": object{"schema": object{"type": "string"}},
		}}
	}
	if len(parameters) > 0 {
		is["parameters"] = parameters
	}
	if r.takes != "" {
		content := jsonOf(r.takes)
		if r.takes == "manifests" {
			content["application/yaml"] = content["application/json"]
		}
		is["requestBody"] = object{"required": true, "content": content}
	}
	return is
}

func jsonOf(schema string) object { return object{"application/json": object{"schema": ref(schema)}} }

func ref(schema string) object { return object{"$ref": "#/components/schemas/" + schema} }

// schemas returns the schemas of all that is sent, by name.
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
				"code":      object{"type": "string", "description": "Class of the error."},
				"message":   object{"type": "string"},
				"hint":      object{"type": "string", "description": "What to do."},
				"fields":    object{"type": "array", "items": schemaOf(reflect.TypeFor[cli.Fault]())},
				"retryable": object{"type": "boolean"},
			},
		}}},
	}
	answer := schemaOf(reflect.TypeFor[cluster.SecretAnswer]())
	members := answer["properties"].(object)
	members["format_version"] = object{"type": "string"}
	members["kind"] = object{"const": "secret_check"}
	all["secret_check"] = answer

	var documents []object
	for _, kind := range []string{"tenant", "client", "scope"} {
		if err := addDocument(all, kind); err != nil {
			return nil, err
		}
		documents = append(documents, ref(kind))
	}
	all["manifests"] = object{
		"description": "One document or several, as in a file for cpctl apply.",
		"anyOf":       append(slices.Clip(documents), object{"type": "array", "items": object{"anyOf": documents}}),
	}
	for _, kind := range []string{"tenant", "client", "scope", "key"} {
		list := schemaOf(reflect.TypeFor[cli.Listing]())
		members := list["properties"].(object)
		members["kind"] = object{"const": kind + "_list"}
		members["items"] = object{"type": "array", "items": ref(kind)}
		all[kind+"_list"] = list
	}
	return all, nil
}

// eventSchema returns the schema of a line of the changes. Only those of the type change have the members of a change.
func eventSchema() object {
	schema := schemaOf(reflect.TypeFor[changes.Event]())
	schema["required"] = []string{"type"}
	schema["properties"].(object)["type"] = object{"enum": []string{"change", "reset", "object", "progress"}}
	return schema
}

// addDocument adds the schema of a kind of document, and the forms that it refers to. Answers may have members that this
// version does not know.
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
			"description": "In a request: the secret that the client is to have, or hashes of it.",
			"type":        []string{"string", "object", "null"}, "writeOnly": true,
		}
	}
	all[kind] = schema
	return nil
}

// schemaOf returns the schema of what a Go type is in JSON.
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
