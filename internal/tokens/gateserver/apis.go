package gateserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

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
	OptionalScopes   yaml.Node `yaml:"optional_scopes"`
	Listen, To       string
	PassToken        bool     `yaml:"pass_token"`
	StreamGrace      string   `yaml:"stream_grace"`
	CORSOrigins      []string `yaml:"cors_origins"`
}

// parse validates an entry. It also reports whether optional_scopes has a blank value.
func (e entry) parse() (a API, blankOptional bool, err error) {
	switch {
	case e.To != "" && e.Listen == "":
		return a, false, errors.New("to requires listen, because the gate forwards each address to one API")
	case e.To == "" && e.PassToken:
		return a, false, errors.New("pass_token requires to; with subrequests, the proxy decides which headers the API receives")
	case e.To == "" && e.StreamGrace != "":
		return a, false, errors.New("stream_grace requires to; with subrequests, the gate does not see streams")
	}
	a = API{Options: gate.Options{Tenant: e.Tenant, Resource: e.Resource}, Listen: e.Listen, PassToken: e.PassToken}

	var blank bool
	if a.Scopes, blank, err = parseScopes(e.Scopes); err != nil {
		return a, false, err
	} else if blank {
		return a, false, errors.New("scopes has a blank value; fill it in, or to require no scope, remove the field")
	}
	if a.OptionalScopes, blankOptional, err = parseScopes(e.OptionalScopes); err != nil {
		return a, false, err
	}
	if _, port, err := net.SplitHostPort(e.Listen); e.Listen != "" && (err != nil || port == "") {
		return a, false, fmt.Errorf("listen: %q is not HOST:PORT, such as 127.0.0.1:8081", e.Listen)
	}
	if e.To != "" {
		if a.To, a.Socket, err = ParseTarget(e.To); err != nil {
			return a, false, fmt.Errorf("to: %w", err)
		}
	}
	if e.StreamGrace != "" {
		if a.StreamGrace, err = time.ParseDuration(e.StreamGrace); err != nil || a.StreamGrace <= 0 {
			return a, false, fmt.Errorf("stream_grace: %q is not a positive duration, such as 12h", e.StreamGrace)
		}
	}
	if a.CORSOrigins, err = ParseCORSOrigins(e.CORSOrigins); err != nil {
		return a, false, fmt.Errorf("cors_origins: %w", err)
	}
	_, err = gate.New(nil, a.Options)
	return a, blankOptional, err
}

// parseScopes also reports whether the field or one of its items is blank.
func parseScopes(field yaml.Node) (scopes []string, blank bool, _ error) {
	if field.IsZero() {
		return nil, false, nil
	}
	var items []*string
	if err := field.Decode(&items); err != nil {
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
	"not found in type gateserver.entry", "is unknown; the fields are tenant, resource, scopes, optional_scopes, listen, to, pass_token, stream_grace and cors_origins",
	" into []*string", ", want a list such as [a, b]", " into []string", ", want a list such as [a, b]",
	" into string", ", want text", " into bool", ", want true or false",
	" into map[string]gateserver.entry", `, want "NAME:" followed by the API's fields`, " into gateserver.entry", `, want "NAME:" followed by the API's fields`,
)

// ParseAPIs parses and validates a value for [Config.APIs], in YAML or JSON. It merges several documents.
// It also returns a warning for each blank optional scope, which a template's unset variable leaves behind.
func ParseAPIs(content []byte) (apis map[string]API, warnings []string, _ error) {
	apis = map[string]API{}
	listening := map[string]string{} // the API at each address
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
			a, blankOptional, err := entries[name].parse()
			if _, exists := apis[name]; exists {
				err = errors.New("it is listed twice")
			} else if !apiName().MatchString(name) {
				err = errors.New(`the name must start with a letter or digit, and have at most 64 letters, digits, ".", "_" and "-"`)
			} else if other := listening[a.Listen]; other != "" {
				err = fmt.Errorf("the API %q listens on %s too; give each its own port", other, a.Listen)
			}
			if err != nil {
				return nil, nil, fmt.Errorf("API %q: %w", name, err)
			}
			if blankOptional {
				warnings = append(warnings, "a blank value in the optional_scopes of the API "+name+" has no effect; fill it in or remove it")
			}
			if a.Listen != "" && !strings.HasSuffix(a.Listen, ":0") {
				listening[a.Listen] = name
			}
			apis[name] = a
		}
	}
	if len(apis) == 0 {
		return nil, nil, errCount
	}
	return apis, warnings, nil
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
