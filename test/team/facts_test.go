//go:build integration

package team

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// An object is the full name of a tenant, client or scope, such as client/acme/web.
type object string

func (o object) kind() string { return strings.Split(string(o), "/")[0] }
func (o object) slug() string { return strings.Split(string(o), "/")[1] }
func (o object) name() string { return string(o[strings.LastIndex(string(o), "/")+1:]) }

func (o object) tenant() object { return object("tenant/" + o.slug()) }

func (o object) client(id string) object  { return object("client/" + o.slug() + "/" + id) }
func (o object) scope(name string) object { return object("scope/" + o.slug() + "/" + name) }

// logsIn reports whether an object is a client for people. The other clients are services.
func (o object) logsIn() bool { return o.kind() == "client" && strings.HasPrefix(o.name(), "w") }

// owner returns the owner whose pipeline applies the object.
func (o object) owner() string {
	if o.slug() == preview {
		return preview
	}
	return mainOwner
}

const (
	mainOwner = "git"
	preview   = "pr-1" // both a tenant and its owner
)

// A field is a kind of fact.
type field string

const (
	// These fields grant access.
	exists   field = "object"
	scopes   field = "scope"
	redirect field = "redirect URI"
	jwks     field = "client key"
	secret   field = "secret" // the active one
	retiring field = "retiring secret"
	login    field = "login" // the value is the upstream
	gated    field = "gated"

	// These fields are lockouts.
	disabled  field = "disabled client"
	suspended field = "suspension"
	deny      field = "deny rule"
	restrict  field = "restriction" // of a tenant; the value is the target
	narrowed  field = "narrowed restriction"

	// label neither grants nor denies anything.
	label field = "label"

	// explicit occurs only in manifests. Its value is a field that the manifest sets even if it is empty.
	explicit field = "explicit"
)

func (f field) isRule() bool    { return f == deny || f == restrict || f == narrowed }
func (f field) isLockout() bool { return f == disabled || f == suspended || f.isRule() }
func (f field) isSecret() bool  { return f == secret || f == retiring }

// A fact is one value of an object, such as a scope of a client.
type fact struct {
	object object
	field  field
	value  string
}

func (f fact) String() string {
	return "(" + strings.TrimSpace(string(f.object)+" "+string(f.field)+" "+f.value) + ")"
}

func existence(o object) fact   { return fact{o, exists, ""} }
func restriction(o object) fact { return fact{o.tenant(), restrict, string(o)} }

func compareFacts(a, b fact) int { return cmp.Compare(a.String(), b.String()) }

// facts describes the cluster, or the manifests. Its methods return new sets, and sorted lists.
type facts map[fact]bool

func factsOf(list ...fact) facts {
	s := facts{}
	for _, f := range list {
		s[f] = true
	}
	return s
}

func (s facts) list() []fact { return slices.SortedFunc(maps.Keys(s), compareFacts) }

func (s facts) where(keep func(fact) bool) facts {
	kept := facts{}
	for f := range s {
		if keep(f) {
			kept[f] = true
		}
	}
	return kept
}

func (s facts) minus(other facts) facts { return s.where(func(f fact) bool { return !other[f] }) }

func (s facts) plus(other facts) facts {
	all := facts{}
	maps.Copy(all, s)
	maps.Copy(all, other)
	return all
}

// changedIn returns the facts that only one of two sets has.
func (s facts) changedIn(other facts) facts { return s.minus(other).plus(other.minus(s)) }

func (s facts) withField(name field) facts {
	return s.where(func(f fact) bool { return f.field == name })
}

func (s facts) has(o object) bool { return s[existence(o)] }

func (s facts) objects() (all []object) {
	for _, f := range s.withField(exists).list() {
		all = append(all, f.object)
	}
	return all
}

func (s facts) values(o object, name field) []string {
	values := []string{}
	for f := range s {
		if f.object == o && f.field == name {
			values = append(values, f.value)
		}
	}
	slices.Sort(values)
	return values
}

func (s facts) hasAny(o object, name field) bool { return len(s.values(o, name)) > 0 }

// canLock reports whether a lockout would have anything to lock.
func (s facts) canLock(f fact) bool {
	switch f.field {
	case deny:
		return s.hasAny(f.object, login)
	case restrict, narrowed:
		return s.hasAny(f.object, login) && s.has(object(f.value))
	}
	return s.has(f.object)
}

// grants reports whether the access exists that a fact gives or, for a lockout, denies.
func (s facts) grants(f fact) bool {
	if f.field.isLockout() {
		return !s[f] && s.canLock(f)
	}
	return s[f]
}

// isDangling reports whether a fact gives a client a scope that does not exist.
func (s facts) isDangling(f fact) bool { return f.field == scopes && !s.has(f.object.scope(f.value)) }
