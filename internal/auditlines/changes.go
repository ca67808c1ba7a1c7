// Package auditlines knows what the lines of an audit log say about objects. Changes
// returns the lines for a command that changes many objects, and Filter finds lines by
// object, tenant, actor, type and time.
package auditlines

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Source is the source of a line from Changes. Every node writes these lines when it
// applies the command, so one node is enough to tell.
const Source = "log"

// maxNames is the length of the names in one line. A line has at most 64 KiB.
const maxNames = 48 << 10

// Changes returns the events for the documents that a command has changed, if its caller need not have named
// them all. The object that the line of the call names is left out. An event has all objects of a tenant to
// which the same has happened, or as many of them as fit into a line.
func Changes(e *history.Effect) []audit.Event {
	c := e.Command
	if !slices.ContainsFunc(c.Mutations, changesMany) {
		return nil
	}

	type group struct {
		action, all string // client.delete, client/acme/*
		tenantUID   string
		names       []string
		size        int // of the names, in bytes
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
		if err != nil || ref.Kind == "jwks" { // that follows from the keyset
			continue
		}
		if d.FormerTenantUID == "" {
			add(ref, verb(d.Old != nil, d.New != nil), d.TenantUID)
			continue
		}

		// The tenant was replaced. An update would tell it that the former one had the same name.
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

// changesMany reports whether a mutation may change more objects than its caller has named.
func changesMany(m mutation.Mutation) bool {
	switch m.Kind {
	case mutation.TenantDelete, mutation.SysChange, mutation.SysStageCommit:
		return true
	case mutation.ScopeDelete:
		return m.Flags&mutation.Detach != 0
	}
	return false
}

// verb returns the end of the type of a change.
func verb(was, is bool) string {
	switch {
	case !was:
		return ".create"
	case !is:
		return ".delete"
	}
	return ".update"
}

// namesAfter stands between the operation and the names in a message.
const namesAfter = ": "

// Operation returns the operation that caused a line from Changes, such as apply, and "" for
// other lines.
func Operation(l *audit.Line) string {
	if l.Source != Source {
		return ""
	}
	operation, _, _ := strings.Cut(l.Message, namesAfter)
	return operation
}

// Names returns the names of the objects that a line is about.
func Names(l *audit.Line) []string {
	if l.Source == Source {
		if _, names, many := strings.Cut(l.Message, namesAfter); many {
			return strings.Fields(names)
		}
	}
	return []string{l.Target}
}
