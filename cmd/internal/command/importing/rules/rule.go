// Package rules describes how "cpctl import" converts the fields of other servers.
//
// The rules are plain data, with one file per server. Package convert applies them, and [Pages]
// generates the reference in docs/import from them. Conditions, defaults, targets and severity are
// struct fields; the texts are only shown to users and never affect the result.
//
// Start reading at [Rule], then look at dex.go, the shortest complete example.
package rules

import "sync"

// Formats returns the supported formats. If two of them fit a file equally well, the earlier one is
// used. The caller must not modify the result.
var Formats = sync.OnceValue(func() []*Format {
	return []*Format{
		keycloak(), hydra(), authelia(), dex(), auth0(),
		appAuth(), uaa(), identityServer(), matrix(), okta(), openShift(), spring(), zitadel(),
	}
})

// Format describes the files of one server.
type Format struct {
	// Name is the FORMAT argument of "cpctl import". Several servers share the name "other".
	Name string
	// Title is the name of the server.
	Title string
	// About introduces the reference page. It names the version that the rules are based on.
	About string

	// ClientPaths are the fields under which a file lists its clients, in addition to "clients".
	ClientPaths []string
	// ScopePaths are the fields under which a file lists its scopes.
	ScopePaths []string
	// APIMarker is a field that only a client from the server's API has. APIFields converts such a
	// client to the form that the rules describe. It maps a path to the field's new name, or to "" for an
	// object whose fields move to the top level.
	APIMarker string
	APIFields map[string]string
	// PageSizes are the page sizes of the server's API. A plain list with exactly that many clients
	// is assumed to be incomplete.
	PageSizes []int
	// ExportCommand is a shell command that downloads all pages.
	ExportCommand string

	// Layout describes an export that consists of many files, whose paths say what they contain.
	Layout []LayoutEntry
	// SettingsHint tells the user where the server-wide lifetimes are, for an input that has only
	// clients. It is empty if the server has no such settings.
	SettingsHint string

	// ChangedEndpoints lists the server's paths that cpctl-provider does not have, for the report.
	ChangedEndpoints string
	// ClaimsInAccessTokens is true if access tokens have the claims of their scopes by default, as cpctl-provider's do.
	ClaimsInAccessTokens bool

	// CannotBeUpstream is true if the files are not those of an OpenID provider, which could keep
	// identifying people for cpctl-provider.
	CannotBeUpstream bool

	// ShortestLifetimeApplies is true if several lifetimes of a token are all upper limits. Otherwise each is
	// for another grant or API, so using the shortest one shortens some tokens.
	ShortestLifetimeApplies bool

	// Loopback is how the server matches redirect URIs on a loopback host.
	Loopback Loopback
	// EmptyListIsMissing is true if the server uses a field's default in place of an empty list.
	EmptyListIsMissing bool
	// RejectUnknownFields rejects a client that has a field without a rule. By default, the field
	// is only reported.
	RejectUnknownFields bool

	// Server converts the server-wide settings to a tenant. Client and Scope convert each client
	// and scope. Rules apply in order, and a field can have several.
	Server, Client, Scope []Rule
}

// LayoutEntry assigns files to a field of the equivalent single-file export.
type LayoutEntry struct {
	// Pattern matches the end of a file's path, in the syntax of [path.Match].
	Pattern string
	// Field is the dotted path that receives the file's content.
	Field string
	// List is true if each document is one item of Field.
	List bool
}

// Loopback is the set of loopback redirect URIs for which a server accepts any port (RFC 8252
// section 7.3). cpctl does that for all of them if the client is native, and otherwise for none.
type Loopback int

const (
	// ExactPort means that the port must always match.
	ExactPort Loopback = iota
	// AnyPortOnIP covers 127.0.0.1 and [::1], but not localhost.
	AnyPortOnIP
	// AnyPortIfOmitted covers URIs that are registered without a port.
	AnyPortIfOmitted
	// AnyPortIfNative is cpctl's own behavior.
	AnyPortIfNative
)

// Rule describes what happens to one field of the source, which is the other server's file.
type Rule struct {
	// Field is the dotted path of the source field. Case, "-" and "_" are ignored. A trailing "*"
	// matches all fields with that prefix that have no rule of their own.
	Field string
	// Aliases are other names of the field. The first name that is present is used.
	Aliases []string
	// Implicit is true if the source has no such field. The rule then describes how the server
	// always behaves: Field is only a label, and the value comes from the default.
	Implicit bool
	// Type selects how the value is validated. Set it on the field's first rule.
	Type Type

	// DefaultIf, Default and DefaultFrom give the value that the other server uses if the field is
	// missing. The first entry of DefaultIf whose conditions hold takes precedence.
	DefaultIf []Default
	// Default is a fixed value. Separate the items of a list with spaces.
	Default string
	// DefaultFrom names the field whose value is the default. It can be a server-wide field.
	DefaultFrom string
	// DefaultText describes a default that the importer does not apply, for the reference page.
	DefaultText string

	// When lists conditions that must all hold for Action to apply.
	When []Condition
	// Action is what happens to the field.
	Action Action

	// To lists the manifest fields that Copy or Convert sets. A list is extended, a boolean is true
	// if any rule sets it to true, a lifetime becomes the shortest one, and a string is replaced.
	To []string
	// Value makes Copy write this value instead of the source's, and only if the field is on.
	Value string
	// Map makes Copy translate the source's value, ignoring case.
	Map map[string]string
	// Otherwise is the translation of any value that is not in Map. If it is empty, such a value
	// is copied unchanged.
	Otherwise string
	// Separator separates the items of a list that is written as a string. Spaces and commas
	// always do.
	Separator string
	// Except lists patterns of items that Copy removes from the target list, or of scopes that stay open despite Closes.
	Except []string
	// Converter names the code that Convert runs.
	Converter Converter
	// Harmless lists the values for which Drop and Reject do nothing. A field that is off is
	// harmless too, unless the list contains "true".
	Harmless []string

	// Severity selects where the report shows the note.
	Severity Severity
	// Closes is what the import closes if Drop reports the field, so that nobody gains access.
	Closes Closure
	// StaysOpen is why nothing is closed. A Drop that is a Decision needs either this or Closes.
	StaysOpen Reason
	// Text explains the rule on the reference page. The report prints it for Drop and Reject, and
	// for a Copy that is a Decision. It starts in lowercase and has no final period.
	Text string
	// Source is the file of the other server, or the standard, that the rule is based on.
	Source string
}

// Type is the type of a source field.
type Type int

const (
	// Any accepts every value.
	Any Type = iota
	// Bool accepts true, false and their usual spellings. Any other value rejects the client.
	Bool
	// Lifetime accepts a duration. Zero counts as missing, and a negative number as unlimited.
	Lifetime
)

// Action is what a rule does with its field.
type Action int

const (
	// Copy writes the value to the fields in [Rule.To].
	Copy Action = iota + 1
	// Drop reports that the field is not imported.
	Drop
	// Reject skips the whole client or scope. With the severity [Breaking], that is a failed conversion,
	// which causes a warning. Otherwise the object is of a kind that is never imported.
	Reject
	// Convert passes the value to [Rule.Converter].
	Convert
	// Consult does nothing by itself. It declares a field that other rules or a converter read.
	Consult
)

// Severity is the importance of a difference from the other server.
type Severity int

const (
	// Notice is a difference that applications or users may notice.
	Notice Severity = iota
	// Minor is a difference that affects neither applications nor access.
	Minor
	// Breaking is a difference that makes logins fail until the user acts.
	Breaking
	// Decision is a difference that weakens security. Every restriction of access that is not
	// imported has this severity.
	Decision
)

// Closure is a part of a client that the other server did not give to everyone, and that the import therefore closes.
type Closure int

const (
	// Logins disables a client to which only some users could log in, unless the tenant restricts it.
	Logins Closure = iota + 1
	// WholeClient disables a client whose limit no restriction can express.
	WholeClient
	// UserScopes removes each of a client's scopes that the tenant does not restrict, apart from those in the
	// server's field "oauth.user.authorities".
	UserScopes
	// ServiceScopes withholds a client's scopes from its own tokens, apart from those in its field "authorities".
	ServiceScopes
	// Affected means that code in package convert finds the clients, scopes or audiences to close, because they
	// depend on the field's value or on other objects.
	Affected
)

// Reason explains why the loss of a field gives nobody access that an import could have kept closed.
type Reason int

const (
	// EveryLogin is for a limit on logins that is the same for all clients. The SSO or the tenant's login replaces
	// it, and nobody can log in until the operator has configured those.
	EveryLogin Reason = iota + 1
	// SameAccess is for a safeguard that does not decide who gets which client, scope or audience, such as a lifetime
	// or a rate limit.
	SameAccess
	// NotServed is for a limit on something that the manifests lack, or that cpctl-provider refuses.
	NotServed
	// NotInExport is for custom code or a policy whose effect the export does not show, and which may limit nobody.
	NotInExport
)

// Converter names a conversion that needs code. Package convert implements them.
type Converter string

// The converters.
const (
	SecretExpiry          Converter = "secret expiry"
	SecretVariable        Converter = "secret variable"
	Auth0Grants           Converter = "Auth0 grants"
	Auth0Issuer           Converter = "Auth0 issuer"
	Auth0SubjectDN        Converter = "Auth0 subject DN"
	Auth0TokenLifetime    Converter = "Auth0 token lifetime"
	AutheliaIssuer        Converter = "Authelia issuer"
	AutheliaPolicy        Converter = "Authelia policy"
	IdentityServerScopes  Converter = "IdentityServer scopes"
	IdentityServerSecrets Converter = "IdentityServer secrets"
	KeycloakBrowserFlow   Converter = "Keycloak browser flow"
	KeycloakRoleScopes    Converter = "Keycloak role scopes"
	KeycloakIssuer        Converter = "Keycloak issuer"
	KeycloakMappers       Converter = "Keycloak mappers"
	KeycloakRootURL       Converter = "Keycloak root URL"
	KeycloakScopeMappers  Converter = "Keycloak scope mappers"
	KeycloakSubjectDN     Converter = "Keycloak subject DN"
	UAAAudience           Converter = "UAA audience"
)

// Default is a default that depends on other fields.
type Default struct {
	// Value is a fixed value. Alternatively, From names the field that has the value.
	Value, From string
	// When lists conditions that must all hold.
	When []Condition
}

// Condition tests a field of the same object or, if the object lacks it, a server-wide field.
type Condition struct {
	Field string
	// Values are patterns for [path.Match]. The condition holds if the field, or an item of it,
	// matches one of them. Without patterns, it holds if the field is on.
	Values []string
	// Not negates the condition.
	Not bool
}

// IsOn holds if a field is on: it is present and is not empty, false, zero or "none".
func IsOn(field string) Condition { return Condition{Field: field} }

// IsOff is the negation of [IsOn].
func IsOff(field string) Condition { return Condition{Field: field, Not: true} }

// Is holds if a field, or an item of it, matches one of the patterns.
func Is(field string, patterns ...string) Condition { return Condition{Field: field, Values: patterns} }

// IsNot is the negation of [Is].
func IsNot(field string, patterns ...string) Condition {
	return Condition{Field: field, Values: patterns, Not: true}
}

// Names returns the field's name, followed by its aliases.
func (r *Rule) Names() []string { return append([]string{r.Field}, r.Aliases...) }

// Defaults returns the rule's defaults in order of precedence.
func (r *Rule) Defaults() []Default {
	if r.Default == "" && r.DefaultFrom == "" {
		return r.DefaultIf
	}
	all := append([]Default{}, r.DefaultIf...)
	return append(all, Default{Value: r.Default, From: r.DefaultFrom})
}
