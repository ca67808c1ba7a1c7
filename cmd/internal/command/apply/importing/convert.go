package importing

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// Formats are the names of the formats.
func Formats() (names []string) {
	for _, f := range formats() {
		names = append(names, f.name)
	}
	return slices.Compact(names)
}

// Convert turns the documents of files into manifests. name is their format; "": that of each file is recognized.
// tenant is the slug that all of them get; "": that of the realm.
func Convert(name string, files [][]json.RawMessage, tenant string, now time.Time) (*Result, error) {
	exports, err := read(name, files)
	if err != nil {
		return nil, err
	}

	r := &Result{named: map[string]*Object{}, now: now}
	for _, e := range exports {
		slug := tenant
		if realm := textOf(e.around["realm"]); slug == "" && realm != "" {
			slug = strings.ToLower(hostLabel(realm))
		}
		if slug == "" {
			return nil, store.Errorf(store.CodeInvalid, "which tenant do the clients go to?").WithHint("name it with -t SLUG")
		}
		if err := r.addExport(e, slug); err != nil {
			return nil, err
		}
	}

	slices.SortStableFunc(r.Objects, func(a, b *Object) int { // tenants, scopes, clients
		return cmp.Or(strings.Compare(b.Ref.Kind, a.Ref.Kind), strings.Compare(a.Name, b.Name))
	})
	for _, o := range r.Objects {
		if o.Ref.Kind == "tenant" {
			r.allow(o)
		}
	}
	return r, r.settle(r.Objects)
}

// addExport converts an export. Clients rely on the settings around them, so a tenant takes those of one server.
func (r *Result) addExport(e *export, slug string) error {
	if err := store.CheckSlug(slug); err != nil {
		return err
	}
	f := e.format
	r.Format = f.name
	tenant := (&Object{Ref: store.Ref{Tenant: slug}, format: f, now: r.now}).newObject("tenant", f.around, e.around)
	if e.alike != nil {
		tenant.note("format", Changed, decide+"read as %s, though %s fits as well: name the format", f.title, e.alike.title)
	}
	tenant.members["realm"] = e.around["realm"] // tells it from that of another realm
	for _, item := range entries(tenant.of(f.scopes)) {
		r.addScope(tenant, item)
	}

	switch first := r.named[tenant.Name]; {
	case first == nil:
		r.add(tenant)
	case first.format != f || e.around != nil && !reflect.DeepEqual(first.members, tenant.members):
		return store.Errorf(store.CodeInvalid, "two configurations with other settings cannot both become the tenant %s", slug).
			WithHint("import each with another -t; realms get tenants of their own without it")
	default:
		tenant = first // of the realm, or of another page
	}

	for i, item := range e.clients {
		client := tenant.newObject("client", f.client, item)
		client.Name = fmt.Sprintf("client %d", i+1) // until it has an id
		client.finish()
		r.add(client)
		for _, name := range client.list("scopes") {
			r.addScope(tenant, map[string]any{"name": name})
		}
	}
	return nil
}

// add adds an object. Of several with one name the first counts that can be carried.
func (r *Result) add(o *Object) {
	if first := r.named[o.Name]; first != nil && first.Refused == "" {
		o.refuse("has the id of another client in the export, and the first one counts")
	} else {
		r.named[o.Name] = o
	}
	r.Objects = append(r.Objects, o)
}

// newObject makes an object in o of what the export has of it.
func (o *Object) newObject(kind string, t *table, export any) *Object {
	ref := store.Ref{Kind: kind, Tenant: o.Ref.Tenant}
	made := &Object{Ref: ref, Name: ref.String(), Notes: []Note{}, format: o.format, around: o, now: o.now}
	made.fields = map[string]field{}
	made.members = map[string]any{"kind": kind, "tenant": o.Ref.Tenant, "slug": o.Ref.Tenant, "localized": map[string]any{}}
	made.take(t, export)
	return made
}

// addScope adds a scope, unless it is there already, comes with every tenant or is for the other server alone.
func (r *Result) addScope(tenant *Object, export any) {
	o := tenant.newObject("scope", tenant.format.scope, export)
	o.Ref.Name = textOf(cmp.Or(o.members["name"], inside(export, "name")))
	o.Name, o.members["name"] = o.Ref.String(), o.Ref.Name
	for _, s := range store.SystemScopes("") {
		if s.Name == o.Ref.Name {
			o.add("claims", s.Claims...)
			if len(o.list("claims")) == len(s.Claims) { // else the export has more in it
				return
			}
		}
	}
	if o.Refused != "" || r.named[o.Name] != nil {
		return
	}

	if err := store.CheckScopeName(o.Ref.Name); err != nil {
		o.refuse("%v", err)
	}
	r.add(o)
}
