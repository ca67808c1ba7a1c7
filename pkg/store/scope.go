package store

import (
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// Scope is the document tenants/<slug>/scopes/<escaped name>.json.
type Scope struct {
	FormatVersion string            `json:"format_version"`
	Kind          string            `json:"kind"`
	Tenant        string            `json:"tenant"`
	Name          string            `json:"name"`
	UID           string            `json:"uid"`
	DisplayName   string            `json:"display_name"`
	Description   string            `json:"description"`
	Claims        []string          `json:"claims"`
	DependsOn     []string          `json:"depends_on"`
	System        bool              `json:"system"`
	Default       bool              `json:"default"`
	Consent       string            `json:"consent"`
	Labels        map[string]string `json:"labels"`
	Annotations   map[string]string `json:"annotations"`
	ManagedBy     string            `json:"managed_by"`
	Applied       *Ownership        `json:"applied,omitempty"`
	Meta
}

// Limits for a scope.
const (
	maxClaims    = 100
	maxDependsOn = 50
)

const claimSyntax = `^[A-Za-z0-9_:/.-]{1,128}$`

var (
	claimPattern = lazy.Regexp(claimSyntax)

	// reservedClaims are set by the token endpoint itself (RFC 7519 section 4.1, OpenID
	// Connect Core section 2), so no scope can add them.
	reservedClaims = []string{"iss", "sub", "aud", "exp", "iat", "nbf", "jti", "nonce", "azp"}
	consents       = []string{"required", "implicit", "never"}
)

// defaultScope returns a new scope with every field set to its default.
func defaultScope(tenant, name string) *Scope {
	return &Scope{
		FormatVersion: FormatVersion, Kind: kinds.Scope, Tenant: tenant, Name: name,
		Claims: []string{}, DependsOn: []string{}, Consent: "required",
		Labels: map[string]string{}, Annotations: map[string]string{},
	}
}

// SystemScopes returns the scopes that every new tenant has, sorted by name, with the
// claims of OpenID Connect Core section 5.4. The caller sets uid, times and actor.
func SystemScopes(tenant string) []*Scope {
	scope := func(name, title string, claims ...string) *Scope {
		s := defaultScope(tenant, name)
		s.DisplayName = title
		s.System = true
		s.Claims = append(s.Claims, claims...)
		return s
	}

	return []*Scope{
		scope("address", "Postal address", "address"),
		scope("email", "Email address", "email", "email_verified"),
		scope("offline_access", "Access while you are away"),
		scope("openid", "Sign in"),
		scope("phone", "Phone number", "phone_number", "phone_number_verified"),
		scope("profile", "Profile", "birthdate", "family_name", "gender", "given_name", "locale", "middle_name", "name",
			"nickname", "picture", "preferred_username", "profile", "updated_at", "website", "zoneinfo"),
	}
}

// checkIdentity records an error for each field that does not match the document's path.
func (s *Scope) checkIdentity(ref Ref, errs *fieldErrors) {
	checkHeader(s.FormatVersion, s.Kind, ref, errs)
	checkEqual("tenant", s.Tenant, ref.Tenant, errs)
	checkEqual("name", s.Name, ref.Name, errs)
}

// checkStored validates the whole document, including server-set fields.
func (s *Scope) checkStored(errs *fieldErrors) {
	s.checkFields(errs)
	checkUID(s.UID, errs)
	s.Meta.check(errs)
}

// checkFields validates the fields that a request can set.
func (s *Scope) checkFields(errs *fieldErrors) {
	errs.addErr("tenant", CheckSlug(s.Tenant))
	errs.addErr("name", CheckScopeName(s.Name))
	checkText("display_name", s.DisplayName, maxTitle, errs)
	checkText("description", s.Description, maxDescription, errs)
	checkList("claims", s.Claims, maxClaims, errs, func(c string) error {
		if contains(reservedClaims, c) {
			return fmt.Errorf("%s is a reserved claim and cannot be added by a scope", quote(c))
		}
		if !claimPattern().MatchString(c) {
			return fmt.Errorf(`%s must be 1 to 128 letters, digits, "_", ":", "/", "." or "-"`, quote(c))
		}
		return nil
	})
	checkList("depends_on", s.DependsOn, maxDependsOn, errs, func(d string) error {
		if d == s.Name {
			return errors.New("a scope cannot depend on itself")
		}
		return CheckScopeName(d)
	})
	checkOneOf("consent", s.Consent, consents, errs)
	checkLabelsAndAnnotations(s.Labels, s.Annotations, errs)
	checkText("managed_by", s.ManagedBy, maxManagedBy, errs)
	s.Applied.check(errs)
}

// usualScopes lists the names of [SystemScopes], most common first. Documents share these strings
// to save memory.
var usualScopes = []string{"openid", "profile", "email", "offline_access", "address", "phone"}
