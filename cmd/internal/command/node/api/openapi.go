package api

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/rpc/server"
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
		paths[path].(object)[strings.ToLower(method)] = r.operation(method, path)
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

const openAPIPath = "/v1/openapi.json"

var cachedOpenAPI = sync.OnceValues(OpenAPI)

func serveOpenAPI(server.HTTPCalls, *request) (any, error) {
	b, err := cachedOpenAPI()
	return stream(func(w http.ResponseWriter) { writeBytes(w, http.StatusOK, b) }), err
}

var wildcard = regexp.MustCompile(`\{(\w+)\}`)

// operation returns the OpenAPI operation object for the route.
func (r route) operation(method, path string) object {
	parameters := []object{}
	for _, name := range wildcard.FindAllStringSubmatch(path, -1) {
		parameters = append(parameters, object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for _, p := range r.query {
		if strings.HasSuffix(p.name, ".") { // OpenAPI cannot describe a name with a variable suffix
			continue
		}
		schema := object{"type": p.kind}
		if p.kind == "array" {
			schema["items"] = object{"type": "string"}
		}
		parameters = append(parameters, object{"name": p.name, "in": "query", "description": p.summary, "schema": schema})
	}
	writesObject, creates := slices.Contains(r.query, dryRunParam), strings.HasPrefix(r.id, "create")
	isDocument := slices.Contains(documentKinds, r.responseSchema)
	readsObject := isDocument && !writesObject
	if readsObject {
		parameters = append(parameters, object{
			"name": "If-None-Match", "in": "header", "description": "ETag of the object. If the object has not changed, the status is 304.",
			"schema": object{"type": "string"},
		})
	}
	if readsObject || (writesObject && !creates) {
		parameters = append(parameters, object{
			"name": "If-Match", "in": "header", "description": "ETag of the object. If the object has changed, the status is 412.",
			"schema": object{"type": "string"},
		})
	}
	if writesObject || r.id == "apply" {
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
	success := op["responses"].(object)["200"].(object)
	if readsObject {
		success["content"] = jsonOf(r.responseSchema + responseSuffix)
		op["responses"].(object)[strconv.Itoa(http.StatusNotModified)] = object{"description": "The object has the ETag in If-None-Match."}
	} else if isDocument {
		success["content"] = jsonOf(r.responseSchema + resultSuffix)
	}
	if isDocument {
		success["headers"] = object{"ETag": object{"description": "Version of the object, for If-Match.", "schema": object{"type": "string"}}}
	}
	if creates {
		created := maps.Clone(success)
		created["description"], success["description"] = "The object was created.", "A dry run, or the object exists and if_not_exists is set."
		op["responses"].(object)[strconv.Itoa(http.StatusCreated)] = created
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	if r.requestSchema != "" {
		content := jsonOf(r.requestSchema)
		if r.requestSchema == "manifests" {
			content["application/yaml"] = content["application/json"]
		}
		if method == http.MethodPatch {
			content = object{"application/merge-patch+json": content["application/json"]}
		}
		op["requestBody"] = object{"required": r.requestSchema != "new_secret", "content": content}
	}
	return op
}

func jsonOf(schema string) object { return object{"application/json": object{"schema": ref(schema)}} }

func ref(schema string) object { return object{"$ref": "#/components/schemas/" + schema} }
