package api

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// parameter describes a query parameter of a route.
type parameter struct {
	name    string // a name that ends in a dot is a prefix: "labels." matches labels.team
	kind    string // string, integer or boolean
	summary string
}

// request is an HTTP request with its validated query parameters.
type request struct {
	*http.Request
	query          map[string]string
	responseHeader http.Header
}

// readQuery parses and validates a query string. It rejects unknown parameters, because ignoring a
// misspelled filter would return the wrong list.
func readQuery(raw string, known []parameter) (map[string]string, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, cli.Usagef("invalid query string: %v", err)
	}

	q := map[string]string{}
	for name, all := range values {
		p, found := find(known, name)
		if !found {
			return nil, unknownParameter(known, name)
		}
		if len(all) > 1 {
			return nil, cli.Usagef("duplicate query parameter %q", name)
		}
		if err := p.check(all[0]); err != nil {
			return nil, err
		}
		q[name] = all[0]
	}
	return q, nil
}

func find(known []parameter, name string) (parameter, bool) {
	for _, p := range known {
		if name == p.name || (strings.HasSuffix(p.name, ".") && strings.HasPrefix(name, p.name)) {
			return p, true
		}
	}
	return parameter{}, false
}

func unknownParameter(known []parameter, name string) error {
	err := cli.Usagef("unknown query parameter %q", name)
	var names []string
	for _, p := range known {
		names = append(names, p.name)
	}
	if near := store.Suggest(name, names); near != "" {
		if strings.HasSuffix(near, ".") {
			near += "KEY"
		}
		return err.WithHint("did you mean %q?", near)
	}
	return err
}

// check returns an error if value has the wrong type.
func (p parameter) check(value string) error {
	var err error
	form := ""
	switch p.kind {
	case "integer":
		form = "a non-negative integer"
		_, err = strconv.ParseUint(value, 10, 31)
	case "boolean":
		form = "true or false"
		_, err = strconv.ParseBool(value)
	}
	if err != nil {
		return cli.Usagef("invalid query parameter %s=%s: must be %s", p.name, value, form)
	}
	return nil
}

// number returns an integer query parameter, or fallback if it is absent.
func (r *request) number(name string, fallback int) int {
	n, err := strconv.Atoi(r.query[name])
	if err != nil {
		return fallback
	}
	return n
}

// isTrue reports whether a boolean query parameter is set to true.
func (r *request) isTrue(name string) bool {
	value, _ := strconv.ParseBool(r.query[name]) // false if absent
	return value
}

// read returns the consistency options of the request.
func (r *request) read() cluster.ReadOptions { return cluster.ReadOptions{Stale: r.isTrue("stale")} }
