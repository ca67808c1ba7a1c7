package gateserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/gate"
)

// maxAPIs leaves each API room for a few remembered tokens.
const maxAPIs = 1000

// entry is an API in the file of names.
type entry struct {
	Tenant, Resource string
	Scopes           []string
}

var apiName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// yamlWording replaces the Go types in the YAML library's errors.
var yamlWording = strings.NewReplacer(
	"yaml: unmarshal errors:\n  ", "", "yaml: ", "", "cannot unmarshal !!", "got a ",
	"not found in type gateserver.entry", "is unknown; the fields are tenant, resource and scopes",
	" into []string", ", want a list such as [a, b]", " into string", ", want text",
	" into map[string]gateserver.entry", `, want "NAME:" followed by the API's fields`, " into gateserver.entry", `, want "NAME:" followed by the API's fields`,
)

// ParseAPIs parses and validates a value for [Config.APIs], in YAML or JSON. It merges several documents.
func ParseAPIs(content []byte) (map[string]gate.Options, error) {
	apis := map[string]gate.Options{}
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	decoder.KnownFields(true)
	for {
		var entries map[string]entry
		if err := decoder.Decode(&entries); err == io.EOF {
			break
		} else if err != nil {
			return nil, errors.New(yamlWording.Replace(err.Error()))
		}
		for _, name := range slices.Sorted(maps.Keys(entries)) {
			e := entries[name]
			o := gate.Options{Tenant: e.Tenant, Resource: e.Resource, Scopes: SplitScopes(e.Scopes)}
			_, err := gate.New(nil, o)
			if _, exists := apis[name]; exists {
				err = errors.New("it is listed twice")
			} else if !apiName().MatchString(name) {
				err = errors.New(`the name must start with a letter or digit, and have at most 64 letters, digits, ".", "_" and "-"`)
			}
			if err != nil {
				return nil, fmt.Errorf("API %q: %w", name, err)
			}
			apis[name] = o
		}
	}
	if len(apis) == 0 || len(apis) > maxAPIs {
		return nil, fmt.Errorf("the file must list between 1 and %d APIs, as in: ledger: {tenant: acme, resource: https://ledger.acme.example}", maxAPIs)
	}
	return apis, nil
}

// SplitScopes splits items at spaces and commas. It keeps an empty item, which [gate.New] rejects, because
// an unset variable must not remove a requirement.
func SplitScopes(items []string) (scopes []string) {
	for _, item := range items {
		names := strings.Fields(strings.ReplaceAll(item, ",", " "))
		if len(names) == 0 {
			names = []string{item}
		}
		scopes = append(scopes, names...)
	}
	return scopes
}
