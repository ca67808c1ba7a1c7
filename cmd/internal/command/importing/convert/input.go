package convert

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// File is an input file.
type File struct {
	Name string
	// Optional is true if the file was found in a directory or a Kubernetes resource. Such a file is
	// skipped if its content is not recognized.
	Optional  bool
	Documents []json.RawMessage
}

// document is a decoded document, or one resource of a list.
type document struct {
	file   *File
	fields map[string]any
}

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
	// listSizes has the number of standalone clients in each file.
	listSizes []int
}

func (e *export) realm() string { return textOf(e.settings["realm"]) }

// input is the content of all files.
type input struct {
	// exports starts with the one that has the most settings.
	exports []*export
	// settings has the documents with server settings but no clients.
	settings []document
	// users has the content of Keycloak's files of users, by realm.
	users map[string][]any
	// skipped names the optional files that were not recognized.
	skipped []string
}

// readInput splits files into exports and detects their formats. specified is the format that the user
// named, if any.
func readInput(files []File, specified string) (*input, error) {
	in := &input{users: map[string][]any{}}
	documents, err := in.decode(files)
	for _, f := range formats() {
		if err == nil && f.Layout != nil {
			documents, err = foldLayout(f, documents, specified)
		}
	}
	if err != nil {
		return nil, err
	}
	in.classify(documents)

	var allClients []any
	for _, e := range in.exports {
		allClients = append(allClients, e.clients...)
	}
	if len(allClients) == 0 {
		return nil, in.noClientsError()
	}
	var preferred []*format
	for _, d := range in.settings {
		preferred = append(preferred, settingsFormats(d)...)
	}

	size := func(e *export) int { return len(e.settings) + len(e.clientPath) }
	slices.SortStableFunc(in.exports, func(a, b *export) int { return size(b) - size(a) })
	for _, e := range in.exports {
		if err := e.detectFormat(specified, preferred, allClients); err != nil {
			return nil, err
		}
	}
	if err := checkPages(in.exports, len(allClients)); err != nil {
		return nil, err
	}
	return in, in.addSettings()
}

func (in *input) noClientsError() error {
	err := store.Errorf(store.CodeInvalid, "the input contains no clients")
	if len(in.settings) > 0 {
		return err.WithHint("%s has only server settings; pass the file with the clients as well", in.settings[0].file.Name)
	}
	return err.WithHint(ExportHint)
}

// decode returns the documents of all files.
func (in *input) decode(files []File) (documents []document, err error) {
	for i := range files {
		file := &files[i]
		for _, text := range file.Documents {
			var fields map[string]any
			decoder := json.NewDecoder(bytes.NewReader(text))
			decoder.UseNumber()
			if err := decoder.Decode(&fields); err != nil {
				if !file.Optional {
					return nil, store.Errorf(store.CodeInvalid, "%s: an export must be an object or a list of objects", file.Name).WithHint(ExportHint)
				}
				in.skip(file)
				continue
			}
			for _, resource := range resourcesOf(fields) {
				documents = append(documents, document{file, resource})
			}
		}
	}
	return documents, nil
}

func (in *input) skip(file *File) {
	if last := len(in.skipped) - 1; last < 0 || in.skipped[last] != file.Name {
		in.skipped = append(in.skipped, file.Name)
	}
}

// classify sorts documents into exports and settings.
func (in *input) classify(documents []document) {
	var standalone []document
	for _, d := range documents {
		d.fields = unwrap(d.fields)
		nestSpringProperties(d.fields)
		moveAPIFields(d.fields)
		switch e := exportOf(d.fields); {
		case e != nil:
			for _, client := range objects(e.clients) {
				moveAPIFields(client)
			}
			in.exports = append(in.exports, e)
		case isUserFile(d.fields):
			realm := textOf(d.fields["realm"])
			in.users[realm] = append(in.users[realm], entries(d.fields["users"])...)
		case isUnrelated(d.fields):
			continue
		case settingsFormats(d) != nil:
			in.settings = append(in.settings, d)
		case d.file.Optional && !looksLikeClient(clientOf(d.fields)):
			in.skip(d.file)
		default:
			standalone = append(standalone, d)
		}
	}
	in.addStandalone(standalone)
}

// addStandalone adds the documents that are single clients. The clients of a file form one export, so
// that they get the same format. So do the clients of a directory.
func (in *input) addStandalone(clients []document) {
	var e *export
	var previous *File
	for _, d := range clients {
		if d.file != previous {
			sameDirectory := previous != nil && previous.Optional && d.file.Optional
			if !sameDirectory {
				e = &export{}
				in.exports = append(in.exports, e)
			}
			e.listSizes = append(e.listSizes, 0)
			previous = d.file
		}
		e.clients = append(e.clients, clientOf(d.fields))
		e.listSizes[len(e.listSizes)-1]++
	}
}

// resourcesOf returns the resources in the output of kubectl, bosh or terraform, or else the document itself.
func resourcesOf(document map[string]any) []map[string]any {
	if strings.HasSuffix(textOf(document["kind"]), "List") {
		return objects(document["items"])
	}
	if configs := uaaConfigs(document); configs != nil {
		return configs
	}
	if modules := objects([]any{valueAt(document, "values.root_module")}); modules != nil {
		return terraformClients(modules)
	}
	return []map[string]any{document}
}

// unwrap returns the configuration inside a resource of Keycloak's operator or the values of a Helm chart.
func unwrap(fields map[string]any) map[string]any {
	for _, path := range []string{"spec.realm", "config", "configMap", "hydra.config"} {
		if inner, isObject := valueAt(fields, path).(map[string]any); isObject {
			return inner
		}
	}
	return fields
}

// exportOf returns the export for a document that has a list of clients, or else nil.
func exportOf(fields map[string]any) *export {
	var paths []string
	for _, f := range formats() {
		paths = append(paths, f.ClientPaths...)
	}
	if valueAt(fields, "clients.http") == nil { // in hydra.yml, "clients" configures outgoing requests
		paths = append(paths, "clients")
	}
	for _, path := range paths {
		if path == "result" && fields["details"] == nil { // not a response of Zitadel
			continue
		}
		if value := valueAt(fields, path); value != nil {
			delete(fields, path)
			return &export{settings: fields, clientPath: path, clients: entries(value)}
		}
	}
	return nil
}

// isUnrelated reports whether a document is a Kubernetes resource other than a client.
func isUnrelated(fields map[string]any) bool {
	kind := textOf(fields["kind"])
	return kind != "" && !strings.HasSuffix(kind, "Client")
}

// isUserFile reports whether a document has only the name and some users of a Keycloak realm.
func isUserFile(fields map[string]any) bool {
	hasUsers := fields["users"] != nil || fields["federatedUsers"] != nil
	return hasUsers && len(fields) == 2
}

// clientOf returns the client in a resource of Hydra Maester, or else the document itself.
func clientOf(fields map[string]any) map[string]any {
	spec, found := fields["spec"].(map[string]any)
	if !found {
		return fields
	}
	namespace, name := textOf(valueAt(fields, "metadata.namespace")), textOf(valueAt(fields, "metadata.name"))
	spec["name"] = strings.TrimPrefix(namespace+"-"+name, "-")
	return spec
}

// checkPages returns an error if the exports are pages of a list that has more than total clients.
func checkPages(exports []*export, total int) error {
	for _, e := range exports {
		if e.clientPath == exports[0].clientPath && e.isLastPage(total) {
			return nil
		}
	}
	return store.Errorf(store.CodeInvalid, "the export is incomplete: it has more pages").
		WithHint("download all pages and pass them to one command (docs/reference/import.md):\n  %s", exports[0].format.ExportCommand)
}

// isLastPage reports whether no page follows, given the number of clients in all files.
func (e *export) isLastPage(clients int) bool {
	if e.settings == nil {
		isMaester := valueAt(e.clients[0], "secretName") != nil // Kubernetes lists have no pages
		isTerraform := e.format.APIMarker != "" && !e.format.isFromAPI(e.clients[0])
		return isMaester || isTerraform || slices.ContainsFunc(e.listSizes, func(size int) bool { return !slices.Contains(e.format.PageSizes, size) })
	}
	total, _ := strconv.Atoi(textOf(cmp.Or(e.settings["total"], e.settings["totalResults"], valueAt(e.settings, "details.totalResult"))))
	hasNext := textOf(cmp.Or(e.settings["next_page_token"], e.settings["next"])) != ""
	return total <= clients && !hasNext && textOf(e.settings["is_last_page"]) != "false"
}
