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

// parameter is one of a route's query.
type parameter struct {
	name    string // one that ends in a dot stands for all that begin with it: labels.team
	kind    string // string, integer or boolean
	summary string
}

// request is a request whose query was read.
type request struct {
	*http.Request
	query  map[string]string
	answer http.Header
}

// readQuery reads the query of a request. One that a route does not know is refused: without its filter a list would be a
// wrong answer.
func readQuery(raw string, known []parameter) (map[string]string, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, cli.Usagef("the query cannot be read: %v", err)
	}

	q := map[string]string{}
	for name, all := range values {
		p, found := find(known, name)
		if !found {
			return nil, unknownParameter(known, name)
		}
		if len(all) > 1 {
			return nil, cli.Usagef("the query has %q twice", name)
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
		if name == p.name || strings.HasSuffix(p.name, ".") && strings.HasPrefix(name, p.name) {
			return p, true
		}
	}
	return parameter{}, false
}

func unknownParameter(known []parameter, name string) error {
	err := cli.Usagef("the query has %q, which is not known here", name)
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

// check refuses a value of the wrong type.
func (p parameter) check(value string) error {
	var err error
	form := ""
	switch p.kind {
	case "integer":
		form = "a number from 0 on"
		_, err = strconv.ParseUint(value, 10, 31)
	case "boolean":
		form = "true or false"
		_, err = strconv.ParseBool(value)
	}
	if err != nil {
		return cli.Usagef("%s=%s in the query must be %s", p.name, value, form)
	}
	return nil
}

// number returns a number of the query, or a default.
func (r *request) number(name string, otherwise int) int {
	n, err := strconv.Atoi(r.query[name])
	if err != nil {
		return otherwise
	}
	return n
}

// is reports whether the query has a switch that is true.
func (r *request) is(name string) bool {
	is, _ := strconv.ParseBool(r.query[name]) // false, if it is not there
	return is
}

// read returns how new a read must be.
func (r *request) read() cluster.ReadOptions { return cluster.ReadOptions{Stale: r.is("stale")} }
