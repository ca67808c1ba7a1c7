package convert

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// Object is a converted tenant, client or scope. Its JSON form is part of the report.
type Object struct {
	Ref store.Ref `json:"-"`
	// Name identifies the object, for example client/acme/web.
	Name string `json:"name"`
	// Rejected is the reason why the object is not imported, if any.
	Rejected string `json:"refused,omitempty"`
	// Disabled is true if the importer disabled the client because it has no valid redirect URI.
	Disabled bool `json:"disabled,omitempty"`
	// Closed lists what the importer has closed, because the old server did not give it to everyone: "client",
	// "scope NAME" or "resource NAME".
	Closed []string `json:"closed,omitempty"`
	// NeedsSecret is true if the client authenticates with a secret that the source lacks.
	NeedsSecret bool   `json:"needs_secret,omitempty"`
	Notes       []Note `json:"fields"`

	// Manifest is nil if the object was rejected. It never contains the secret.
	Manifest json.RawMessage `json:"-"`
	// Secret is the client's secret or its hash. Alternatively, SecretEnv names the environment
	// variable that holds it.
	Secret    string `json:"-"`
	SecretEnv string `json:"-"`

	options *Options
	format  *format
	// tenant is the tenant of a client or scope. For a tenant, it is an empty object.
	tenant *Object
	// source has the fields of the other server, by normalized path.
	source map[string]sourceField
	// target has the fields of the manifest, by path.
	target map[string]any
	// indexes speeds up [Object.add] for the lists in target.
	indexes map[string]*listIndex
	// limits has what the old server did not give to everyone.
	limits limits
	// disabledBecause lists why the importer has disabled a client that the old server had enabled.
	disabledBecause []string
	// outOfScope is true for an object that is never imported, such as a built-in or SAML client.
	outOfScope bool
	// usedImplicit is true if the client had the implicit grant.
	usedImplicit bool
	// hasServerSettings is true for a tenant if the input had more than clients.
	hasServerSettings bool
	// unlimited has the lifetimes for which the source had no limit, by their path in target.
	unlimited map[string]bool
	// defaultedLifetimes lists the lifetimes in target that come from the other server's defaults.
	defaultedLifetimes []string
	// rejectedScopes has the names of a tenant's scopes that a rule has rejected.
	rejectedScopes map[string]bool
	// grantsByClient caches the result of [Object.auth0Grants].
	grantsByClient map[string][]map[string]any
	// placeholders caches the results of [Object.placeholdersAt] and [Object.undecidedRoleHolders].
	placeholders map[string][]string
	// realm caches the result of [Object.keycloakRealm].
	realm *realm
}

// newObject converts source to an object of the given kind that belongs to tenant.
func newObject(kind string, tenant *Object, set *ruleSet, source any) *Object {
	slug := tenant.Ref.Tenant
	ref := store.Ref{Kind: kind, Tenant: slug}
	o := &Object{
		Ref: ref, Name: ref.String(), Notes: []Note{},
		options: tenant.options, format: tenant.format, tenant: tenant,
		source: map[string]sourceField{}, unlimited: map[string]bool{}, placeholders: map[string][]string{},
		target: map[string]any{"kind": kind, "tenant": slug, "slug": slug, "localized": map[string]any{}},
	}
	o.readSource(set, source)
	o.applyRules(set)
	o.resolveAll()
	return o
}

// Outcome is what happened to a field.
type Outcome string

// The outcomes. Scripts depend on these values.
const (
	Imported    Outcome = "carried"
	Changed     Outcome = "changed"
	NotImported Outcome = "left_out"
)

// Note records what happened to a field of the source.
type Note struct {
	Field   string  `json:"field"`
	Outcome Outcome `json:"outcome"`
	Detail  string  `json:"detail,omitempty"`
	// Minor is true if the difference affects neither applications nor access.
	Minor bool `json:"minor,omitempty"`
	// Decide is true if the difference needs attention before the manifests are applied.
	Decide bool `json:"decide,omitempty"`
	// Action is true, along with Decide, if the difference makes logins fail rather than weakens them.
	Action bool `json:"action,omitempty"`

	// target is the manifest field that the value was meant for.
	target string
	// isDefault is true if the field had the other server's default value.
	isDefault bool
	// isGeneral is true if the note does not depend on the export's settings.
	isGeneral bool
}

// set replaces the outcome, severity and text of a note.
func (n *Note) set(outcome Outcome, severity rules.Severity, format string, args ...any) {
	n.Outcome, n.Detail = outcome, hidePasswords(fmt.Sprintf(format, args...))
	n.Minor, n.Decide, n.Action = false, false, false
	n.raise(severity)
}

var urlPassword = lazy.Regexp(`(://[^/@:\s]*:)[^/@\s]+@`)

// hidePasswords masks the password of each URL in text.
func hidePasswords(text string) string {
	return urlPassword().ReplaceAllString(text, "${1}xxxxx@")
}

// raise gives a note a severity, unless it already has a more important one.
func (n *Note) raise(severity rules.Severity) {
	switch {
	case severity == rules.Decision:
		n.Minor, n.Decide, n.Action = false, true, false
	case severity == rules.Breaking && !n.Decide:
		n.Minor, n.Decide, n.Action = false, true, true
	case severity == rules.Minor && !n.Decide:
		n.Minor = true
	}
}

// isSignificant reports whether a note describes a difference that is not minor.
func (n Note) isSignificant() bool { return n.Outcome != Imported && !n.Minor }

// note adds a note to the object.
func (o *Object) note(field string, outcome Outcome, severity rules.Severity, format string, args ...any) {
	n := Note{Field: hidePasswords(field)}
	n.set(outcome, severity, format, args...)
	o.Notes = append(o.Notes, n)
}

// noteGeneral adds a note that nearly every import has. In Keycloak mode, the report prints those last.
func (o *Object) noteGeneral(field string, outcome Outcome, severity rules.Severity, format string, args ...any) {
	o.note(field, outcome, severity, format, args...)
	o.Notes[len(o.Notes)-1].isGeneral = true
}

// reject marks the object as not imported. The first reason is kept.
func (o *Object) reject(format string, args ...any) {
	if o.Rejected == "" {
		o.Rejected = fmt.Sprintf(format, args...)
	}
}

// Failed reports whether the object should have been imported, but could not be converted.
func (o *Object) Failed() bool { return o.Rejected != "" && !o.outOfScope }

// whyMissing explains why values for the manifest fields that message mentions were not imported.
func (o *Object) whyMissing(message string) string {
	var reasons []string
	for _, n := range o.Notes {
		if n.Outcome == NotImported && n.target != "" && strings.Contains(message, n.target) {
			reasons = append(reasons, n.Field+": "+n.Detail)
		}
	}
	return strings.Join(reasons, "; ")
}
