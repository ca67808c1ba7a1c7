package convert

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// Options configures [Convert].
type Options struct {
	// Format is one of [Formats]. If it is empty, the format is detected.
	Format string
	// Tenant is the slug of the tenant. If it is empty, each Keycloak realm becomes a tenant.
	Tenant string
	// Placeholders converts placeholders to variables for "cpctl apply --values", instead of
	// dropping them.
	Placeholders bool
	// KeycloakMode turns on the provider's Keycloak mode for the tenants, and keeps the roles of services.
	KeycloakMode bool
	// Restrictions, if set, returns the entries of login.restrict in a tenant's existing manifest. What they
	// restrict is not closed.
	Restrictions func(slug string) []store.Restriction
	// Now is the time against which the expiry of secrets is checked.
	Now time.Time
}

// Result holds the converted objects.
type Result struct {
	Format string
	// Objects lists the tenants, then the scopes, then the clients, each sorted by name.
	Objects []*Object

	options *Options
	byName  map[string]*Object
}

// Convert converts the documents of another server's files to manifests.
func Convert(files []File, options Options) (*Result, error) {
	in, err := readInput(files, options.Format)
	if err != nil {
		return nil, err
	}

	r := &Result{options: &options, byName: map[string]*Object{}}
	for _, e := range in.exports {
		slug := options.Tenant
		if realm := e.realm(); slug == "" && realm != "" && !hasPlaceholder(realm) {
			slug = strings.ToLower(hostLabel(realm))
		}
		if slug == "" {
			return nil, store.Errorf(store.CodeInvalid, "the clients need a tenant").WithHint("use -t SLUG")
		}
		if err := r.addExport(e, slug); err != nil {
			return nil, err
		}
	}

	kindOrder := []string{kinds.Tenant, kinds.Scope, kinds.Client}
	slices.SortStableFunc(r.Objects, func(a, b *Object) int {
		return cmp.Or(slices.Index(kindOrder, a.Ref.Kind)-slices.Index(kindOrder, b.Ref.Kind), strings.Compare(a.Name, b.Name))
	})
	if len(in.skipped) > 0 {
		r.Objects[0].note("skipped files", NotImported, rules.Decision,
			"check that these have no clients or restrictions: %s", strings.Join(in.skipped, ", "))
	}
	for _, o := range r.Objects {
		if o.Ref.Kind == kinds.Tenant {
			r.widenPolicy(o)
		}
	}
	if err := r.validate(r.Objects); err != nil {
		return r, err
	}
	r.noteProviderDifferences()
	for _, o := range r.Objects {
		if o.Ref.Kind == kinds.Client && o.Rejected == "" {
			o.noteShorterLifetimes()
			o.noteKeycloakScopes()
		}
	}
	r.closeLimited() // last, so that the notes also describe what the operator will open
	return r, nil
}

// addExport converts an export into the tenant with the given slug.
func (r *Result) addExport(e *export, slug string) error {
	tenant, err := r.addTenant(e, slug)
	if err != nil {
		return err
	}
	seen := map[string]bool{} // scopes that earlier clients have named
	for i, source := range e.clients {
		client := newObject(kinds.Client, tenant, e.format.client, source)
		client.Name = fmt.Sprintf("client %d", i+1) // for a client without an ID
		client.finishClient()
		if !tenant.hasServerSettings && len(tenant.defaultedLifetimes) == 0 { // otherwise the tenant's note covers it
			client.noteAssumptions()
		}
		r.add(client)
		for _, name := range client.list("scopes") {
			if !seen[name] {
				seen[name] = true
				r.addScope(tenant, map[string]any{"name": name})
			}
		}
	}
	return nil
}

// addTenant converts the settings and scopes of an export, and returns the tenant for its clients.
// Clients depend on those settings, so exports can share a tenant only if their settings agree.
func (r *Result) addTenant(e *export, slug string) (*Object, error) {
	if err := store.CheckSlug(slug); err != nil {
		return nil, err
	}
	f := e.format
	r.Format = f.Name
	root := &Object{Ref: store.Ref{Tenant: slug}, format: f, options: r.options}
	tenant := newObject(kinds.Tenant, root, f.server, e.settings)
	if r.options.KeycloakMode {
		if !tenant.isKeycloak() {
			return nil, store.Errorf(store.CodeInvalid, "--keycloak-mode needs an export of Keycloak, but this one is from %s", f.Title)
		}
		tenant.target["settings"] = map[string]any{loginrules.KeycloakSetting: true}
	}
	if e.runnerUp != nil {
		tenant.note("format", Changed, rules.Decision, "read as %s, but %s fits equally well; specify the format", f.Title, e.runnerUp.Title)
	}
	tenant.finishRefreshLifetime("token_policy.")
	if tenant.hasServerSettings = e.hasSettings(); !tenant.hasServerSettings {
		tenant.noteAssumptions()
	}
	tenant.target["realm"] = e.settings["realm"] // not written, but makes different realms compare unequal
	tenant.rejectedScopes = map[string]bool{}
	for _, path := range f.ScopePaths {
		for _, source := range entries(tenant.get(path)) {
			r.addScope(tenant, source)
		}
	}

	existing := r.byName[tenant.Name]
	if existing == nil {
		r.add(tenant)
		return tenant, nil
	}
	settingsDiffer := e.settings != nil && !reflect.DeepEqual(existing.target, tenant.target)
	if existing.format != f || settingsDiffer {
		return nil, store.Errorf(store.CodeInvalid, "two configurations with different settings cannot both become the tenant %s", slug).
			WithHint("import each with its own -t, or omit -t to create a tenant for each Keycloak realm")
	}
	return existing, nil
}

// add adds an object. If several have the same name, the first one that is not rejected is imported.
func (r *Result) add(o *Object) {
	if existing := r.byName[o.Name]; existing != nil && existing.Rejected == "" {
		o.reject("has the same ID as an earlier client")
	} else {
		r.byName[o.Name] = o
	}
	r.Objects = append(r.Objects, o)
}

// addScope adds a scope, unless it already exists, is disabled or internal to the other server, or is a
// system scope without additional claims.
func (r *Result) addScope(tenant *Object, source any) {
	o := newObject(kinds.Scope, tenant, tenant.format.scope, source)
	o.Ref.Name = textOf(cmp.Or(o.target["name"], valueAt(source, "name")))
	o.Name, o.target["name"] = o.Ref.String(), o.Ref.Name
	if o.Rejected != "" {
		tenant.rejectedScopes[o.Ref.Name] = true
		return
	}
	for _, system := range store.SystemScopes("") {
		if system.Name == o.Ref.Name {
			o.add("claims", system.Claims...)
			if len(o.list("claims")) == len(system.Claims) {
				return
			}
		}
	}
	if r.byName[o.Name] != nil {
		return
	}

	if err := store.CheckScopeName(o.Ref.Name); err != nil {
		o.reject("%v", err)
	}
	r.add(o)
}
