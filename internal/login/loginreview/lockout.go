package loginreview

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/store"
)

// A lockout is a value in a tenant or a client that keeps someone out.
type lockout struct {
	field string
	item  string // a deny rule as JSON; otherwise empty
	isIn  func(*version) bool
}

// A version has the fields of a tenant or a client that show who has set a lockout.
type version struct {
	store.Meta
	Applied store.Applied `json:"applied"`
	Enabled bool          `json:"enabled"`
	State   string        `json:"state"`
	Login   store.Login   `json:"login"`
}

var (
	disabling  = lockout{field: "enabled", isIn: func(v *version) bool { return !v.Enabled }}
	suspension = lockout{field: "state", isIn: func(v *version) bool { return v.State == store.TenantSuspended }}
)

func denial(rule loginrules.Rule) lockout {
	item, _ := json.Marshal(rule) // cannot fail for strings
	return lockout{field: "login.deny", item: string(item), isIn: func(v *version) bool {
		return slices.ContainsFunc(v.Login.Deny, func(other loginrules.Rule) bool { return maps.Equal(rule, other) })
	}}
}

func restriction(r store.Restriction) lockout {
	return lockout{field: "login.restrict", isIn: func(v *version) bool { return reflect.DeepEqual(find(v.Login.Restrict, r), &r) }}
}

// addLifted adds a finding about someone who is let in again. lifts has the lockouts whose removal is the only
// cause. They are in the same field.
func (c *comparison) addLifted(f Finding, lifts ...lockout) {
	f.Kind, f.Lockout = GuardRemoved, true
	if len(lifts) > 0 && !c.revertsRecord(f.Object, lifts[0]) {
		f.lifts = lifts
	}
	c.findings = append(c.findings, f)
}

// revertsRecord reports whether lifting a lockout reverts a recorded change by hand. An object's own history
// can lack that change, because a full restore brings back an earlier revision of the object.
func (c *comparison) revertsRecord(ref store.Ref, l lockout) bool {
	var r byhand.Record
	if !c.Before.System(byhand.ObjectPath(ref.Path()), &r) {
		return false
	}
	for _, d := range byhand.Compare(c.stored(ref), c.changed[ref]) {
		if d.Field != l.field {
			continue
		}
		if l.item != "" {
			return r.Added(d, l.item)
		}
		if d.IsList {
			return slices.ContainsFunc(d.Removed(), func(item string) bool { return r.Added(d, item) })
		}
		return r.Removed(d, d.New[0])
	}
	return false
}

// A History returns the change that a revision made to an object, or nil if that is unknown.
type History func(object store.Ref, revision uint64) *Edit

// An Edit is a change to one object. Before is nil for a creation.
type Edit struct {
	IsApply       bool
	Before, After []byte
}

// provesApplied reports whether an apply has set every lockout that causes a finding. The lack of a record of a
// change by hand would not prove that: there is none for an object without an owner, or from before level 8.
func (h History) provesApplied(img *store.Image, f Finding) bool {
	for _, l := range f.lifts {
		if !h.provesSet(f.Object, img.Get(f.Object.Path()).Bytes, l) {
			return false
		}
	}
	return len(f.lifts) > 0
}

// provesSet follows an object's changes back from doc, for as long as the object has the lockout. It reports
// whether one of them is an apply whose manifest had the lockout.
func (h History) provesSet(object store.Ref, doc []byte, l lockout) bool {
	for v := versionOf(doc); v != nil && l.isIn(v); {
		edit := h(object, v.Revision)
		if edit == nil {
			return false
		}
		if written := versionOf(edit.After); written == nil || written.Meta != v.Meta {
			return false // a recovery or a rebuild has reused the revision
		}
		if edit.IsApply && slices.Contains(v.Applied.Fields, l.field) {
			return true
		}

		earlier := versionOf(edit.Before)
		if earlier != nil && earlier.Revision >= v.Revision {
			return false
		}
		v = earlier
	}
	return false
}

// versionOf decodes a document. It returns nil if there is none.
func versionOf(doc []byte) *version {
	v := new(version)
	if json.Unmarshal(doc, v) != nil {
		return nil
	}
	return v
}
