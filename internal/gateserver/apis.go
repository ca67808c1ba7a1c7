package gateserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/gate"
)

// maxAPIs limits the number of APIs in the file.
const maxAPIs = 1000

var errCount = fmt.Errorf("the file must list between 1 and %d APIs, as in: ledger: {tenant: acme, resource: https://ledger.acme.example}", maxAPIs)

// entry is an API in the file of names.
type entry struct {
	Tenant, Resource string
	Scopes           yaml.Node // a []string would hide blank values
}

// scopes also reports whether the field or one of its items is blank.
func (e entry) scopes() (scopes []string, blank bool, _ error) {
	if e.Scopes.IsZero() {
		return nil, false, nil
	}
	var items []*string
	if err := e.Scopes.Decode(&items); err != nil {
		return nil, false, errors.New(yamlWording.Replace(err.Error()))
	}
	var texts []string
	for _, item := range items {
		if item != nil {
			texts = append(texts, *item)
		}
	}
	scopes, blank = SplitScopes(texts)
	return scopes, blank || items == nil || len(texts) < len(items), nil
}

var apiName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// yamlWording replaces the Go types in the YAML library's errors.
var yamlWording = strings.NewReplacer(
	"yaml: unmarshal errors:\n  ", "", "yaml: ", "", "cannot unmarshal !!", "got a ",
	"not found in type gateserver.entry", "is unknown; the fields are tenant, resource and scopes",
	" into []*string", ", want a list such as [a, b]", " into string", ", want text",
	" into map[string]gateserver.entry", `, want "NAME:" followed by the API's fields`, " into gateserver.entry", `, want "NAME:" followed by the API's fields`,
)

// ParseAPIs parses and validates a value for [Config.APIs], in YAML or JSON. It merges several documents.
// It also returns the names of the APIs with a blank scope, which a template's unset variable leaves behind.
func ParseAPIs(content []byte) (apis map[string]API, withBlank []string, _ error) {
	apis = map[string]API{}
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	decoder.KnownFields(true)
	for {
		var entries map[string]entry
		if err := decoder.Decode(&entries); err == io.EOF {
			break
		} else if err != nil {
			return nil, nil, errors.New(yamlWording.Replace(err.Error()))
		}
		if len(apis)+len(entries) > maxAPIs {
			return nil, nil, errCount
		}
		for _, name := range slices.Sorted(maps.Keys(entries)) {
			e := entries[name]
			scopes, blank, err := e.scopes()
			o := gate.Options{Tenant: e.Tenant, Resource: e.Resource, Scopes: scopes}
			if err == nil {
				_, err = gate.New(nil, o)
			}
			if _, exists := apis[name]; exists {
				err = errors.New("it is listed twice")
			} else if !apiName().MatchString(name) {
				err = errors.New(`the name must start with a letter or digit, and have at most 64 letters, digits, ".", "_" and "-"`)
			}
			if err != nil {
				return nil, nil, fmt.Errorf("API %q: %w", name, err)
			}
			if blank {
				withBlank = append(withBlank, name)
			}
			apis[name] = API{Options: o}
		}
	}
	if len(apis) == 0 {
		return nil, nil, errCount
	}
	return apis, withBlank, nil
}

// SplitScopes splits items at spaces and commas. It keeps an empty item, which [gate.New] rejects, because
// an unset variable must not remove a requirement. It reports whether a name is missing beside a comma.
func SplitScopes(items []string) (scopes []string, blank bool) {
	for _, item := range items {
		names := strings.Fields(strings.ReplaceAll(item, ",", " "))
		if len(names) == 0 {
			names = []string{item}
		}
		scopes = append(scopes, names...)
		blank = blank || slices.ContainsFunc(strings.Split(item, ","), func(part string) bool { return strings.TrimSpace(part) == "" })
	}
	return scopes, blank
}

// ParseCORSOrigins splits items at spaces and commas, and spells each origin as browsers do.
func ParseCORSOrigins(items []string) (origins []string, _ error) {
	for _, text := range strings.Fields(strings.ReplaceAll(strings.Join(items, " "), ",", " ")) {
		origin := strings.ToLower(strings.TrimSuffix(text, "/"))
		u, err := url.Parse(origin)
		if err != nil || u.Hostname() == "" || origin != u.Scheme+"://"+u.Host {
			return nil, fmt.Errorf("%q is not an origin without a path, such as https://app.acme.example", text)
		}
		if strings.ContainsFunc(origin, func(r rune) bool { return r == '*' || r > '~' }) {
			return nil, fmt.Errorf("%q must name one host, in ASCII and without wildcards", text)
		}
		origins = append(origins, strings.TrimSuffix(origin, ":"+defaultPorts[u.Scheme]))
	}
	return origins, nil
}
