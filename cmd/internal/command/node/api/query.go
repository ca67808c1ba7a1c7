package api

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// parameter describes a query parameter of a route.
type parameter struct {
	name    string // a name that ends in a dot is a prefix: "labels." matches labels.team
	kind    string // string, integer, boolean, or array for a repeatable string
	summary string
}

// request is an HTTP request with its validated query parameters.
type request struct {
	*http.Request
	query          url.Values
	content        []byte // cached by body
	status         int    // of a successful response
	responseHeader http.Header
	parsed         func() // lets the next write of the caller be parsed; see [gate]
}

// readQuery parses and validates a query string. It rejects unknown parameters, because ignoring a
// misspelled filter would return the wrong list.
func readQuery(raw string, known []parameter) (url.Values, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, cli.Usagef("invalid query string: %v", err)
	}

	for name, all := range values {
		p, found := find(known, name)
		if !found {
			return nil, unknownParameter(known, name, all[0])
		}
		if len(all) > 1 && p.kind != "array" {
			return nil, cli.Usagef("duplicate query parameter %q", name)
		}
		if err := p.check(all[0]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func find(known []parameter, name string) (parameter, bool) {
	for _, p := range known {
		if name == p.name || (strings.HasSuffix(p.name, ".") && strings.HasPrefix(name, p.name)) {
			return p, true
		}
	}
	return parameter{}, false
}

func unknownParameter(known []parameter, name, value string) error {
	err := cli.Usagef("unknown query parameter %q", name)
	var names []string
	for _, p := range known {
		if p.check(value) == nil { // "state=suspended" is no typo for stale
			names = append(names, p.name)
		}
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
	n, err := strconv.Atoi(r.query.Get(name))
	if err != nil {
		return fallback
	}
	return n
}

// isTrue reports whether a boolean query parameter is set to true.
func (r *request) isTrue(name string) bool {
	value, _ := strconv.ParseBool(r.query.Get(name)) // false if absent
	return value
}

// read returns the consistency options of the request.
func (r *request) read() cluster.ReadOptions { return cluster.ReadOptions{Stale: r.isTrue("stale")} }

// note adds a message that a command would print to standard error.
func (r *request) note(text string) {
	if text != "" {
		r.responseHeader.Add("Cpctl-Note", oneLine(text))
	}
}

// labels returns the labels that a list request selects.
func (r *request) labels() (map[string]string, error) {
	labels, err := input.Selector(r.query["selector"])
	if err != nil {
		return nil, cli.Usagef("invalid selector: use one selector=KEY=VALUE for each label")
	}
	for name := range r.query {
		key, isLabel := strings.CutPrefix(name, "labels.")
		if !isLabel {
			continue
		}
		if _, duplicate := labels[key]; duplicate {
			return nil, cli.Usagef("label %q is selected twice", key)
		}
		labels[key] = r.query.Get(name)
	}
	return labels, nil
}

// filter returns the changes that the parameters tenant and object select.
func (r *request) filter() (history.Filter, error) {
	f := history.Filter{Tenant: r.query.Get("tenant")}
	if f.Tenant != "" {
		if err := store.CheckKeysetOwner(f.Tenant); err != nil {
			return f, cli.Usagef("tenant: %v", err)
		}
	}
	object := r.query.Get("object")
	if object == "" {
		return f, nil
	}

	ref, err := store.ParseRef(object)
	if err != nil {
		return f, cli.Usagef("%v", err)
	}
	f.Tenant, f.Objects = cmp.Or(f.Tenant, ref.Tenant), []string{object}
	if f.Tenant != ref.Tenant {
		return f, cli.Usagef("%s is not in tenant %q", object, f.Tenant)
	}
	return f, nil
}
