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
	alike   *format        // another one that knows as many of the fields, if none was named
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
			for _, part := range partsOf(document) {
				e := exportOf(part)
				all = append(all, e.clients...)
				if e.around != nil {
					exports = append(exports, e)
				} else {
					list.clients = append(list.clients, e.clients...)
				}
			}
		}
		if len(list.clients) > 0 {
			exports = append(exports, list)
		}
	}
	if len(all) == 0 {
		return nil, store.Errorf(store.CodeInvalid, "there are no clients in it")
	}

	slices.SortStableFunc(exports, func(a, b *export) int { return len(b.around) + len(b.place) - len(a.around) - len(a.place) })
	for _, e := range exports {
		if err := e.recognize(name, all); err != nil {
			return nil, err
		}
	}
	if !slices.ContainsFunc(exports, func(e *export) bool { return e.place == exports[0].place && e.isLastPage(len(all)) }) {
		return nil, store.Errorf(store.CodeInvalid, "this is one page of several: clients are missing").
			WithHint("get all, and name all files at once (docs/moving-in.md):\n  %s", exports[0].format.allPages)
	}
	return exports, nil
}

// partsOf returns the resources in what kubectl and terraform print, or else the document itself.
func partsOf(document map[string]any) (parts []map[string]any) {
	if strings.HasSuffix(textOf(document["kind"]), "List") {
		return objects(document["items"])
	}
	modules := objects([]any{inside(document, "values.root_module")})
	if modules == nil {
		return []map[string]any{document}
	}

	for ; len(modules) > 0; modules = append(modules[1:], objects(modules[0]["child_modules"])...) {
		for _, resource := range objects(modules[0]["resources"]) {
			if resource["type"] == "okta_app_oauth" || resource["type"] == "zitadel_application_oidc" {
				parts = append(parts, objects([]any{resource["values"]})...)
			}
		}
	}
	return parts
}

// exportOf finds the clients of a document. Other resources of Kubernetes and Keycloak's files of users have none.
func exportOf(document map[string]any) *export {
	wrapped := cmp.Or(inside(document, "spec.realm"), document["config"], document["configMap"]) // by Keycloak's operator or Helm
	if part, isObject := wrapped.(map[string]any); isObject {
		document = part
	}
	var places []string
	for _, f := range formats() {
		places = append(places, f.places...)
	}
	for _, place := range append(places, "clients") {
		if value := inside(document, place); value != nil {
			delete(document, place)
			return &export{around: document, place: place, clients: entries(value)}
		}
	}

	kind := textOf(document["kind"])
	if kind != "" && !strings.HasSuffix(kind, "Client") || len(document) == 2 && document["users"] != nil {
		return &export{}
	}
	if spec, found := document["spec"].(map[string]any); found { // of Hydra Maester
		about := document["metadata"]
		spec["name"] = strings.TrimPrefix(textOf(inside(about, "namespace"))+"-"+textOf(inside(about, "name")), "-")
		document = spec
	}
	return &export{clients: []any{document}}
}

// recognize finds the server whose table knows most of the clients' fields, at least 55%. The named format wins a tie.
// An export without clients, such as the page after the last one, is judged by the clients of all files.
func (e *export) recognize(name string, all []any) error {
	if len(e.clients) > 0 {
		all = e.clients
	}
	most := 0.55
	for _, f := range formats() {
		switch share := f.client.share(objects(all), f.name == name); {
		case share < most, e.place != "" && e.place != "clients" && !slices.Contains(f.places, e.place):
		case share > most || f.name == name:
			e.format, e.alike, most = f, nil, share
		case name == "":
			e.alike = cmp.Or(e.alike, f)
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

// share returns which part of the fields of clients the table knows, from 0 to about 1.
func (t *table) share(clients []map[string]any, isNamed bool) float64 {
	known, all := 0, 0
	for _, client := range clients {
		all += 10 * (len(client) + 1)
		for name := range client {
			known += t.weight[plainName(name)] + t.spelled[name]
			if isNamed && t.spelled[name] > 0 && t.weight[plainName(name)] == 20 { // an id as this server spells it
				known += 11 // makes up for one stray field that another server knows
			}
		}
	}
	return float64(known) / float64(max(all, 1))
}

// isLastPage reports whether no page follows, given the number of clients in all files.
func (e *export) isLastPage(clients int) bool {
	total, _ := strconv.Atoi(textOf(cmp.Or(e.around["total"], e.around["totalResults"])))
	follows := textOf(cmp.Or(e.around["next_page_token"], e.around["next"])) != "" || textOf(e.around["is_last_page"]) == "false"
	isPlainList := e.around == nil && inside(e.clients[0], "secretName") == nil // Hydra Maester has no pages
	isFull := isPlainList && slices.Contains(e.format.fullPage, strconv.Itoa(len(e.clients)))
	return total <= clients && !follows && !isFull
}
