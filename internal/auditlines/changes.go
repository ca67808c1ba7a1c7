// Package auditlines relates audit records to objects. [Changes] generates the records for a
// command that changes many objects, and [Filter] selects records by object, tenant, actor, type and
// time.
package auditlines

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Source is the source field of the records that [Changes] generates. Every node writes these records
// when it applies the command, so any one node's audit log has them all.
const Source = "log"

// maxNames limits the bytes of object names in one record, which may be at most 64 KiB in total.
const maxNames = 48 << 10

// Changes returns audit events for the objects changed by a bulk command, such as an apply or a
// tenant deletion. It omits the object that the request's own audit record names. Objects with the
// same tenant and action share an event, up to the size limit of a record.
func Changes(e *history.Effect) []audit.Event {
	c := e.Command
	if !slices.ContainsFunc(c.Mutations, changesMany) {
		return nil
	}

	type group struct {
		action, all string // such as client.delete and client/acme/*
		tenantUID   string
		names       []string
		size        int // total length of names in bytes
	}
	var groups []*group
	newest := map[string]*group{} // by action and tenant
	add := func(ref store.Ref, verb, tenantUID string) {
		action := ref.Kind + verb
		if action == c.Op {
			return
		}

		name, key := ref.String(), action+" "+ref.Tenant
		g := newest[key]
		if g == nil || g.size+len(name) > maxNames {
			g = &group{action: action, all: ref.Kind + "/" + ref.Tenant + "/*", tenantUID: tenantUID}
			newest[key] = g
			groups = append(groups, g)
		}
		g.names = append(g.names, name)
		g.size += len(name) + 1
	}
	for _, d := range e.Documents {
		ref, err := store.ParsePath(d.Path)
		if err != nil || ref.Kind == "jwks" { // the JWKS is derived from the keyset
			continue
		}
		if d.FormerTenantUID == "" {
			add(ref, verb(d.Old != nil, d.New != nil), d.TenantUID)
			continue
		}

		// The tenant was replaced. Logging an update would reveal to the new tenant that its
		// predecessor had an object with the same name.
		if d.Old != nil {
			add(ref, ".delete", d.FormerTenantUID)
		}
		if d.New != nil {
			add(ref, ".create", d.TenantUID)
		}
	}

	events := make([]audit.Event, len(groups))
	for i, g := range groups {
		events[i] = audit.Event{
			Time: c.Time.Std(), Actor: strings.Clone(c.Actor), Source: Source, RequestID: strings.Clone(c.ID), Type: g.action, Target: g.names[0],
			Index: e.Index, Revision: e.After.Revision, Result: audit.OK, Message: strings.Clone(c.Op), TenantUID: g.tenantUID,
		}
		if len(g.names) > 1 {
			events[i].Target = g.all
			events[i].Message += namesAfter + strings.Join(g.names, " ")
		}
	}
	return events
}

// changesMany reports whether a mutation may change objects that the request does not name.
func changesMany(m mutation.Mutation) bool {
	switch m.Kind {
	case mutation.TenantDelete, mutation.SysChange, mutation.SysStageCommit:
		return true
	case mutation.ScopeDelete:
		return m.Flags&mutation.Detach != 0
	}
	return false
}

// verb returns the suffix of the event type for a change.
func verb(existed, exists bool) string {
	switch {
	case !existed:
		return ".create"
	case !exists:
		return ".delete"
	}
	return ".update"
}

// namesAfter separates the operation from the object names in a message.
const namesAfter = ": "

// Operation returns the operation that caused a record from Changes, such as apply, and "" for
// other records.
func Operation(l *audit.Line) string {
	if l.Source != Source {
		return ""
	}
	operation, _, _ := strings.Cut(l.Message, namesAfter)
	return operation
}

// Names returns the names of the objects that a record is about.
func Names(l *audit.Line) []string {
	if l.Source == Source {
		if _, names, many := strings.Cut(l.Message, namesAfter); many {
			return strings.Fields(names)
		}
	}
	return []string{l.Target}
}
