package importing

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// export is a server's configuration, a page of its API, or the standalone clients of a file.
type export struct {
	format *format
	// runnerUp is another format that fits equally well, if the user did not specify one.
	runnerUp *format
	// settings is the document that contains the clients. It is nil for standalone clients.
	settings map[string]any
	// clientPath is the field of settings that lists the clients.
	clientPath string
	clients    []any
}

func (e *export) realm() string { return textOf(e.settings["realm"]) }

// readExports splits files into exports and detects their formats. The export with the most settings
// comes first. formatName is the format that the user specified, if any.
func readExports(files [][]json.RawMessage, formatName string) ([]*export, error) {
	var exports []*export
	var allClients []any
	for _, documents := range files {
		standalone := &export{}
		for _, text := range documents {
			var document map[string]any
			decoder := json.NewDecoder(bytes.NewReader(text))
			decoder.UseNumber()
			if err := decoder.Decode(&document); err != nil {
				return nil, store.Errorf(store.CodeInvalid, "an export must be an object or a list of objects")
			}
			for _, resource := range resourcesOf(document) {
				e := exportOf(resource)
				allClients = append(allClients, e.clients...)
				if e.settings != nil {
					exports = append(exports, e)
				} else {
					standalone.clients = append(standalone.clients, e.clients...)
				}
			}
		}
		if len(standalone.clients) > 0 {
			exports = append(exports, standalone)
		}
	}
	if len(allClients) == 0 {
		return nil, store.Errorf(store.CodeInvalid, "the input contains no clients")
	}

	size := func(e *export) int { return len(e.settings) + len(e.clientPath) }
	slices.SortStableFunc(exports, func(a, b *export) int { return size(b) - size(a) })
	for _, e := range exports {
		if err := e.detectFormat(formatName, allClients); err != nil {
			return nil, err
		}
	}
	return exports, checkPages(exports, len(allClients))
}

// resourcesOf returns the resources in the output of kubectl or terraform, or else the document itself.
func resourcesOf(document map[string]any) (resources []map[string]any) {
	if strings.HasSuffix(textOf(document["kind"]), "List") {
		return objects(document["items"])
	}
	modules := objects([]any{valueAt(document, "values.root_module")})
	if modules == nil {
		return []map[string]any{document}
	}

	for len(modules) > 0 {
		for _, resource := range objects(modules[0]["resources"]) {
			if resource["type"] == "okta_app_oauth" || resource["type"] == "zitadel_application_oidc" {
				resources = append(resources, objects([]any{resource["values"]})...)
			}
		}
		modules = append(modules[1:], objects(modules[0]["child_modules"])...)
	}
	return resources
}

// exportOf finds the clients in a document. Unrelated Kubernetes resources and Keycloak's user files
// yield an empty export.
func exportOf(document map[string]any) *export {
	// Keycloak's operator and Helm charts wrap the configuration.
	wrapped := cmp.Or(valueAt(document, "spec.realm"), document["config"], document["configMap"])
	if inner, isObject := wrapped.(map[string]any); isObject {
		document = inner
	}
	var paths []string
	for _, f := range formats() {
		paths = append(paths, f.ClientPaths...)
	}
	for _, path := range append(paths, "clients") {
		if value := valueAt(document, path); value != nil {
			delete(document, path)
			return &export{settings: document, clientPath: path, clients: entries(value)}
		}
	}

	kind := textOf(document["kind"])
	isOtherResource := kind != "" && !strings.HasSuffix(kind, "Client")
	isUserFile := len(document) == 2 && document["users"] != nil
	if isOtherResource || isUserFile {
		return &export{}
	}
	if spec, found := document["spec"].(map[string]any); found { // Hydra Maester
		namespace, name := textOf(valueAt(document, "metadata.namespace")), textOf(valueAt(document, "metadata.name"))
		spec["name"] = strings.TrimPrefix(namespace+"-"+name, "-")
		document = spec
	}
	return &export{clients: []any{document}}
}

// checkPages returns an error if the exports are pages of a list that has more than total clients.
func checkPages(exports []*export, total int) error {
	for _, e := range exports {
		if e.clientPath == exports[0].clientPath && e.isLastPage(total) {
			return nil
		}
	}
	return store.Errorf(store.CodeInvalid, "the export is incomplete: it has more pages").
		WithHint("download all pages and pass them to one command (docs/moving-in.md):\n  %s", exports[0].format.ExportCommand)
}

// isLastPage reports whether no page follows, given the number of clients in all files.
func (e *export) isLastPage(clients int) bool {
	if e.settings == nil {
		isMaester := valueAt(e.clients[0], "secretName") != nil // Kubernetes lists have no pages
		return isMaester || !slices.Contains(e.format.PageSizes, len(e.clients))
	}
	total, _ := strconv.Atoi(textOf(cmp.Or(e.settings["total"], e.settings["totalResults"])))
	hasNext := textOf(cmp.Or(e.settings["next_page_token"], e.settings["next"])) != ""
	return total <= clients && !hasNext && textOf(e.settings["is_last_page"]) != "false"
}
