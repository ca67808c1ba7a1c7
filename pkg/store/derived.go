package store

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// derivedFields are the fields of a client whose defaults depend on other fields. Each comes after
// the fields that it depends on.
var derivedFields = []struct {
	name   string
	text   func(*Client) string
	derive func(*Client) // sets the field to its default
}{
	{
		name: "token_endpoint_auth_method",
		text: func(c *Client) string { return c.TokenEndpointAuthMethod },
		derive: func(c *Client) {
			c.TokenEndpointAuthMethod = AuthSecretBasic
			if c.Workload != nil {
				c.TokenEndpointAuthMethod = AuthPrivateKeyJWT
			}
		},
	},
	{
		name: "grant_types",
		text: func(c *Client) string { return listText(c.GrantTypes) },
		derive: func(c *Client) {
			c.GrantTypes = []string{GrantAuthorizationCode}
			if c.Workload != nil && len(c.RedirectURIs) == 0 {
				c.GrantTypes = []string{GrantClientCredentials}
			}
		},
	},
	{
		name:   "response_types",
		text:   func(c *Client) string { return listText(c.ResponseTypes) },
		derive: func(c *Client) { c.ResponseTypes = c.ifCodeGrant("code") },
	},
	{
		name:   "scopes",
		text:   func(c *Client) string { return listText(c.Scopes) },
		derive: func(c *Client) { c.Scopes = c.ifCodeGrant("openid") },
	},
	{
		name:   "application_type",
		text:   func(c *Client) string { return c.ApplicationType },
		derive: func(c *Client) { c.ApplicationType = applicationType(c.RedirectURIs) },
	},
}

func listText(list []string) string { return cmp.Or(strings.Join(list, ", "), "an empty list") }

// ifCodeGrant returns a list of the item if the client has the code grant, and else an empty list.
func (c *Client) ifCodeGrant(item string) []string {
	if contains(c.GrantTypes, GrantAuthorizationCode) {
		return []string{item}
	}
	return []string{}
}

// derivedSet is a set of derivedFields, with one bit per index.
type derivedSet uint

func (s derivedSet) has(i int) bool { return s&(1<<i) != 0 }

// derive sets the given fields to their defaults.
func (c *Client) derive(fields derivedSet) {
	for i, f := range derivedFields {
		if fields.has(i) {
			f.derive(c)
		}
	}
}

// defaultedFields returns the derived fields that the patch leaves to their defaults (reset), and
// those that it omits and whose stored value is the default (inherited). current is nil for a new
// client.
func (p *Patch) defaultedFields(current *Client) (reset, inherited derivedSet) {
	var scratch *Client
	if current != nil {
		scratch = new(Client)
	}
	for i, f := range derivedFields {
		switch v := p.root.Get(f.name); {
		case v == nil && current == nil, v != nil && v.Kind == jsontree.Null:
			reset |= 1 << i
		case v == nil && !slices.Contains(current.LockedFields, f.name): // a locked field is an operator's choice
			*scratch = *current
			f.derive(scratch)
			if f.text(scratch) == f.text(current) {
				inherited |= 1 << i
			}
		}
	}
	return reset, inherited
}

// deriveDefaults sets the fields in reset to their defaults. Nothing records whether an inherited
// value was the user's choice, so such a field is derived again only if that avoids an error.
// countErrors returns the number of errors that a client would be rejected with.
func (p *Patch) deriveDefaults(c *Client, reset, inherited derivedSet, countErrors func(*Client) int) {
	c.derive(reset)
	if inherited == 0 {
		return
	}
	fresh := *c
	fresh.derive(reset | inherited)
	outdated := false
	for _, f := range derivedFields {
		outdated = outdated || f.text(c) != f.text(&fresh)
	}
	if !outdated {
		return
	}

	// Every set comes after its subsets in this order, so no field changes needlessly.
	kept, fewest := *c, countErrors(c)
	for again := derivedSet(1); again <= inherited && fewest > 0; again++ {
		trial := kept
		trial.derive(reset | again&inherited)
		if n := countErrors(&trial); n < fewest {
			*c, fewest = trial, n
		}
	}

	for i, f := range derivedFields {
		switch value := f.text(c); {
		case value != f.text(&fresh):
			p.warnings = append(p.warnings, fmt.Sprintf(
				"%s is %s, but a new client with these fields would get %s; set %[1]s to choose",
				f.name, value, f.text(&fresh)))
		case value != f.text(&kept) && inherited.has(i):
			p.warnings = append(p.warnings, fmt.Sprintf(
				"%s changes to %s, because its earlier default no longer fits the other fields",
				f.name, value))
		}
	}
}

// Warnings describes the defaults that [Patch.Client] derived again, and those that it kept although
// a new client would get other values. After [Patch.Scope], it names the standard claims that a
// reset did not restore.
func (p *Patch) Warnings() []string { return p.warnings }
