package api

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/pkg/store"
)

// object is a JSON object. Its fields are encoded in sorted order.
type object = map[string]any

// operation is an Operation Object of OpenAPI.
type operation struct {
	ID          string                   `json:"operationId"`
	Parameters  []object                 `json:"parameters,omitempty"`
	RequestBody object                   `json:"requestBody,omitempty"`
	Responses   map[string]routeResponse `json:"responses"` // by status
	Summary     string                   `json:"summary"`
}

// routeResponse is a Response Object of OpenAPI.
type routeResponse struct {
	Content     object `json:"content,omitempty"` // by media type
	Description string `json:"description"`
	Headers     object `json:"headers,omitempty"`
}

// OpenAPI returns the OpenAPI 3.1 description of the routes. Document schemas come from package
// fields, and the other schemas are derived from the Go response types.
func OpenAPI() ([]byte, error) {
	paths := map[string]map[string]operation{} // by path and method
	for _, r := range routes {
		method, path, _ := strings.Cut(r.pattern, " ")
		if paths[path] == nil {
			paths[path] = map[string]operation{}
		}
		paths[path][strings.ToLower(method)] = r.operation(method, path)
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

// operation describes the route.
func (r route) operation(method, path string) operation {
	op := operation{ID: r.id, Summary: r.summary, Parameters: r.parameters(path), Responses: r.responses()}
	if r.requestSchema != "" {
		content := jsonOf(r.requestSchema)
		if r.requestSchema == "manifests" {
			content["application/yaml"] = content["application/json"]
		}
		if method == http.MethodPatch {
			content = object{"application/merge-patch+json": content["application/json"]}
		}
		op.RequestBody = object{"required": r.requestSchema != "new_secret", "content": content}
	}
	return op
}

func (r route) returnsDocument() bool { return slices.Contains(documentKinds, r.responseSchema) }
func (r route) readsObject() bool     { return r.returnsDocument() && !r.writesObject() }
func (r route) writesObject() bool    { return slices.Contains(r.query, dryRunParam) }
func (r route) createsObject() bool   { return strings.HasPrefix(r.id, "create") }

// parameters describes the route's parameters in the path, the query and the headers.
func (r route) parameters(path string) (all []object) {
	text := object{"type": "string"}
	add := func(in, name, description string, schema object) {
		all = append(all, object{"name": name, "in": in, "description": description, "schema": schema})
	}
	for _, name := range wildcard.FindAllStringSubmatch(path, -1) {
		all = append(all, object{"name": name[1], "in": "path", "required": true, "schema": text})
	}
	for _, p := range r.query {
		if strings.HasSuffix(p.name, ".") { // OpenAPI cannot describe a name with a variable suffix
			continue
		}
		schema := object{"type": p.kind}
		if p.kind == "array" {
			schema["items"] = text
		}
		add("query", p.name, p.summary, schema)
	}
	if r.readsObject() {
		add("header", "If-None-Match", "ETag of the object. If the object has not changed, the status is 304.", text)
	}
	if r.readsObject() || (r.writesObject() && !r.createsObject()) {
		add("header", "If-Match", "ETag of the object. If the object has changed, the status is 412.", text)
	}
	if r.writesObject() || r.id == "apply" {
		requestID := object{"type": "string", "pattern": `^"?[A-Za-z0-9._-]{1,64}"?$`}
		add("header", "Idempotency-Key", "ID of the request. Retries with the same ID take effect only once.", requestID)
	}
	return all
}

// responses describes the route's responses, by status.
func (r route) responses() map[string]routeResponse {
	all := map[string]routeResponse{
		"default": {Description: "An error, in the format that commands print with -o json.", Content: jsonOf("error")},
	}
	success := routeResponse{Description: "Success.", Content: jsonOf(r.responseSchema)}
	switch {
	case r.responseSchema == "event":
		success.Description = "JSON lines, or server-sent events with the same JSON as their data."
		success.Content = object{
			"application/jsonl": object{"schema": ref(r.responseSchema)},
			"text/event-stream": object{"schema": object{"type": "string"}},
		}
	case r.readsObject():
		success.Content = jsonOf(r.responseSchema + responseSuffix)
		all["304"] = routeResponse{Description: "The object has the ETag in If-None-Match."}
	case r.returnsDocument():
		success.Content = jsonOf(r.responseSchema + resultSuffix)
	}
	if r.returnsDocument() {
		success.Headers = object{"ETag": object{"description": "Version of the object, for If-Match.", "schema": object{"type": "string"}}}
	}
	if r.createsObject() {
		all["201"] = routeResponse{Description: "The object was created.", Content: success.Content, Headers: success.Headers}
		success.Description = "A dry run, or the object exists and if_not_exists is set."
	}
	all["200"] = success
	return all
}

func jsonOf(schema string) object { return object{"application/json": object{"schema": ref(schema)}} }

func ref(schema string) object { return object{"$ref": "#/components/schemas/" + schema} }
