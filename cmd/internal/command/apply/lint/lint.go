// Package lint finds values in the documents of tenants that are allowed and should still be
// changed, such as a secret that is years old.
//
// It does no I/O and reads no clock. Check is where to begin reading, and rules has the
// rules.
package lint

import (
	"cmp"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// Documents is what Check looks at. Documents of a tenant that is not among the tenants are
// checked too, without the rules that need its policy.
type Documents struct {
	Tenants []*store.Tenant
	Scopes  []*store.Scope
	Clients []*store.Client
	Keysets []*store.Keyset

	// OtherTenants are not checked themselves, but rules that compare tenants take them into account.
	OtherTenants []*store.Tenant

	// Manifests says that the documents are as people write them: they have no secrets, and
	// the cluster may have others.
	Manifests bool
}

// Finding is something to be put right.
type Finding struct {
	Rule    string `json:"rule"`
	Object  string `json:"object"`         // client/acme/web
	Message string `json:"message"`        // one sentence: what to do, and why
	File    string `json:"file,omitempty"` // of a manifest; Check leaves it empty

	// Warning marks a finding that counts for --exit-code only with --strict.
	Warning bool `json:"warning,omitempty"`
}

// Check returns the findings of all rules at a time, sorted by object and rule.
func Check(docs Documents, now time.Time) []Finding {
	c := &check{Documents: docs, now: now}
	all := rules
	if !docs.Manifests {
		all = slices.Concat(rules, clusterRules)
	}
	for _, rule := range all {
		c.rule = rule.name
		rule.find(c)
	}
	c.warning = true
	for _, rule := range warningRules {
		c.rule = rule.name
		rule.find(c)
	}

	slices.SortStableFunc(c.findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.Rule, b.Rule))
	})
	return c.findings
}

// check is a run of the rules.
type check struct {
	Documents
	now      time.Time
	rule     string // that runs
	warning  bool   // whether that rule is one of warningRules
	findings []Finding
}

func (c *check) add(object store.Ref, message string) {
	c.findings = append(c.findings, Finding{Rule: c.rule, Object: object.String(), Message: message, Warning: c.warning})
}

// days is how long ago a moment is.
func (c *check) days(t store.Time) int { return int(c.now.Sub(t.Std()) / (24 * time.Hour)) }
