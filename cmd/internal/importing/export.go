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

// export is a whole configuration, or the clients of a file that stand alone.
type export struct {
	format  *format
	around  map[string]any // nil for clients alone
	place   string         // of the clients in it
	clients []any
}

// read divides files into exports, the configurations first. name is their format, "" if it has to be recognized.
func read(name string, files [][]json.RawMessage) ([]*export, error) {
	var exports []*export
	var all []any
	for _, documents := range files {
		list := &export{}
		for _, text := range documents {
			var document map[string]any
			decoder := json.NewDecoder(bytes.NewReader(text))
			decoder.UseNumber()
			if err := decoder.Decode(&document); err != nil {
				return nil, store.Errorf(store.CodeInvalid, "this is no export: it has to be an object, or a list of objects")
			}
			e := exportOf(document)
			all = append(all, e.clients...)
			if e.around != nil {
				exports = append(exports, e)
			} else {
				list.clients = append(list.clients, e.clients...)
			}
		}
		if len(list.clients) > 0 {
			exports = append(exports, list)
		}
	}
	if len(all) == 0 {
		return nil, store.Errorf(store.CodeInvalid, "there are no clients in it")
	}

	slices.SortStableFunc(exports, func(a, b *export) int { return len(b.around) - len(a.around) })
	for _, e := range exports {
		if err := e.recognize(name, all); err != nil {
			return nil, err
		}
	}

	first := exports[0]
	if !slices.ContainsFunc(exports, func(e *export) bool { return e.place == first.place && e.isLastPage(len(all)) }) {
		return nil, store.Errorf(store.CodeInvalid, "this is one page of several: clients are missing").
			WithHint("get all, and name all files at once (docs/moving-in.md):\n  %s", strings.Trim(first.format.allPages, "`"))
	}
	return exports, nil
}

// exportOf finds the clients of a document: in a configuration, in what kubectl and terraform print, or the document itself.
func exportOf(document map[string]any) *export {
	wrapped := cmp.Or(inside(document, "spec.realm"), document["config"], document["configMap"]) // by Keycloak's operator or Helm
	if part, isObject := wrapped.(map[string]any); isObject {
		document = part
	}
	if document["apiVersion"] != nil || document["kind"] != nil {
		return &export{clients: clientResources(append(objects(document["items"]), document))}
	}
	if module := inside(document, "values.root_module"); module != nil {
		return &export{clients: terraformClients(module)}
	}

	var places []string
	for _, f := range formats() {
		places = append(places, f.places...)
	}
	for _, place := range append(places, "clients") {
		if value := inside(document, place); value != nil {
			return &export{around: document, place: place, clients: entries(value)}
		}
	}
	return &export{clients: []any{document}}
}

// clientResources returns the clients among resources of Kubernetes. Those of Hydra Maester have their fields in spec.
func clientResources(resources []map[string]any) (clients []any) {
	for _, resource := range resources {
		if kind := textOf(resource["kind"]); kind != "" && !strings.HasSuffix(kind, "Client") {
			continue
		}
		if spec, found := resource["spec"].(map[string]any); found {
			about := resource["metadata"]
			spec["name"] = strings.TrimPrefix(textOf(inside(about, "namespace"))+"-"+textOf(inside(about, "name")), "-")
			resource = spec
		}
		clients = append(clients, resource)
	}
	return clients
}

// terraformClients returns the clients of a module, and of the modules in it.
func terraformClients(module any) (clients []any) {
	for _, resource := range objects(inside(module, "resources")) {
		if resource["type"] == "okta_app_oauth" || resource["type"] == "zitadel_application_oidc" {
			clients = append(clients, resource["values"])
		}
	}
	for _, child := range objects(inside(module, "child_modules")) {
		clients = append(clients, terraformClients(child)...)
	}
	return clients
}

// recognize finds the server whose tables know most of the fields, and more than half of those of the clients. Of equal
// ones the named one counts. An export without clients, such as the page after the last one, is judged by all clients.
func (e *export) recognize(name string, all []any) error {
	if len(e.clients) > 0 {
		all = e.clients
	}
	most := 0
	for _, f := range formats() {
		known, size := f.client.weigh(objects(all)...)
		around, _ := f.around.weigh(e.around)
		fits := 2*known > 11*size && (e.place == "" || e.place == "clients" || slices.Contains(f.places, e.place))
		if score := known + around; fits && (score > most || score == most && f.name == name) {
			e.format, most = f, score
		}
	}

	switch first, _ := all[0].(map[string]any); {
	case e.format == nil:
		names := strings.Join(sortedKeys(first), ", ")
		return store.Errorf(store.CodeInvalid, "no clients of a known server are in the part with the fields %.200s", names).
			WithHint("the formats are %s", strings.Join(Formats(), ", "))
	case name != "" && e.format.name != name:
		return store.Errorf(store.CodeInvalid, "no clients of %s are in it: the fields are those of %s", name, e.format.title).
			WithHint("name the format %s, or take out the fields that only it has", e.format.name)
	}
	return nil
}

// weigh counts the fields of objects and the objects. Each known field weighs 10, an id 20, and the same spelling 1 more.
func (t *table) weigh(all ...map[string]any) (known, size int) {
	for _, object := range all {
		size += len(object) + 1
		for name := range object {
			known += t.weight[plainName(name)] + t.weight["`"+name]
		}
	}
	return known, size
}

// isLastPage reports whether no page follows, given the number of clients in all files.
func (e *export) isLastPage(clients int) bool {
	total, _ := strconv.Atoi(textOf(cmp.Or(e.around["total"], e.around["totalResults"])))
	follows := textOf(cmp.Or(e.around["next_page_token"], e.around["next"])) != "" || textOf(e.around["is_last_page"]) == "false"
	isFull := e.around == nil && slices.Contains(e.format.fullPage, strconv.Itoa(len(e.clients)))
	return total <= clients && !follows && !isFull
}
