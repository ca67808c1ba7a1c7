package convert

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Totals counts what happened to the clients and to their fields.
type Totals struct {
	Clients  int `json:"clients"`
	Imported int `json:"clients_carried"`
	// Noted counts the imported clients with a difference that is not minor.
	Noted    int `json:"clients_noted"`
	Disabled int `json:"clients_disabled"`
	Rejected int `json:"clients_refused"`

	// The remaining counts cover only the imported clients.
	Fields            int `json:"fields"`
	FieldsImported    int `json:"fields_carried"`
	FieldsChanged     int `json:"fields_changed"`
	FieldsNotImported int `json:"fields_left_out"`
}

// Totals counts the clients and their fields.
func (r *Result) Totals() (t Totals) {
	byOutcome := map[Outcome]*int{Imported: &t.FieldsImported, Changed: &t.FieldsChanged, NotImported: &t.FieldsNotImported}
	for _, o := range r.Objects {
		if o.Ref.Kind != kinds.Client {
			continue
		}
		t.Clients++
		if o.Rejected != "" {
			t.Rejected++
			continue
		}

		t.Imported++
		if o.Disabled || slices.Contains(o.Closed, closedClient) {
			t.Disabled++
		}
		if slices.ContainsFunc(o.Notes, Note.isSignificant) {
			t.Noted++
		}
		for _, n := range o.Notes {
			t.Fields++
			*byOutcome[n.Outcome]++
		}
	}
	return t
}

// section is a part of the report. The sections are printed in this order.
type section int

const (
	decisions section = iota
	actions
	rejections
	notices
	details
	general
)

var sectionTitles = [...]string{
	decisions:  "Decide before you apply (security is weaker than before):",
	actions:    "Fix before you switch (logins can fail):",
	rejections: "Not imported:",
	notices:    "Check (applications may notice):",
	details:    "Minor differences:",
	general:    "For every realm (read before your first move):",
}

// maxNames is the number of names that a shortened list shows.
const maxNames = 6

// finding is a line of the report, and the objects that it applies to.
type finding struct {
	text    string
	objects []*Object
}

// report collects the findings of each section.
type report struct {
	wide     bool
	findings [len(sectionTitles)][]*finding
	byText   map[string]*finding
	// clients lists the imported clients.
	clients []*Object
	tenants int
}

// Report returns the lines of the report, with the most important first. A finding appears once, however
// many objects it applies to. Unless wide is true, minor notes are omitted and the notes about the server
// are summarized.
func (r *Result) Report(wide bool) (lines []string) {
	rep := &report{wide: wide, byText: map[string]*finding{}}
	var others []*Object
	for _, o := range r.Objects {
		switch {
		case o.Ref.Kind != kinds.Client:
			others = append(others, o)
		case o.Rejected == "":
			rep.clients = append(rep.clients, o)
		}
		if o.Ref.Kind == kinds.Tenant {
			rep.tenants++
		}
	}

	// What is specific to a client comes before what most imports have in common.
	for _, o := range rep.clients {
		rep.addClientState(o)
	}
	for _, o := range slices.Concat(rep.clients, others) {
		rep.addNotes(o)
	}
	for _, o := range r.Objects {
		if o.Rejected != "" {
			rep.add(rejections, o, o.Rejected)
		}
	}
	if names := r.Variables(); len(names) > 0 {
		rep.add(actions, r.Objects[0], "define these variables in a file for --values: "+strings.Join(names, ", "))
	}

	for s, title := range sectionTitles {
		if len(rep.findings[s]) > 0 {
			lines = append(append(lines, title), rep.format(section(s))...)
		}
	}
	return lines
}

func (rep *report) add(s section, o *Object, text string) {
	key := fmt.Sprint(s, text)
	f := rep.byText[key]
	if f == nil {
		f = &finding{text: text}
		rep.byText[key] = f
		rep.findings[s] = append(rep.findings[s], f)
	}
	if len(f.objects) == 0 || f.objects[len(f.objects)-1] != o {
		f.objects = append(f.objects, o)
	}
}

// addClientState adds the actions without which a client does not work at all.
func (rep *report) addClientState(o *Object) {
	for _, n := range o.Notes {
		if strings.HasPrefix(n.Field, redirectURILabel) {
			rep.add(actions, o, n.Field+": "+n.Detail)
		}
	}
	if o.Disabled {
		rep.add(actions, o, "disabled for lack of an exact redirect URI; set `redirect_uris` (and `allowed_cors_origins` "+
			"for a browser app), then remove `enabled: false`")
	}
	for _, item := range o.Closed {
		rep.add(actions, o, o.closedAdvice(item))
	}
	if o.NeedsSecret {
		rep.add(actions, o, "the export has no secret; set `client_secret: {file: PATH}` to the secret or its hash, "+
			"or generate a new one with `apply --secrets-out DIR`")
	}
	if o.SecretEnv != "" {
		rep.add(actions, o, "apply reads the secret from the environment variable "+o.SecretEnv)
	}
}

// addNotes adds the notes of an object that was imported.
func (rep *report) addNotes(o *Object) {
	if o.Rejected != "" {
		return
	}
	var defaults, settings []string
	for _, n := range o.Notes {
		text := n.Field + ": " + n.Detail
		summarize := !rep.wide && o.Ref.Kind == kinds.Tenant && n.Outcome == NotImported
		switch {
		case n.Outcome == Imported || (n.Minor && !rep.wide):
			continue
		case strings.HasPrefix(n.Field, redirectURILabel): // see addClientState
			continue
		case n.isGeneral && o.options.KeycloakMode:
			rep.add(general, o, text)
		case n.Minor:
			rep.add(details, o, text)
		case n.Action:
			rep.add(actions, o, text)
		case n.Decide && summarize && n.isDefault:
			defaults = append(defaults, n.Field)
		case n.Decide:
			rep.add(decisions, o, text)
		case summarize:
			settings = append(settings, n.Field)
		default:
			rep.add(notices, o, text)
		}
	}

	if len(defaults) > 0 {
		rep.add(decisions, o, fmt.Sprintf("the authorization server must enforce these defaults of %s (see -o wide): %s",
			o.format.Title, strings.Join(defaults, ", ")))
	}
	if len(settings) > 0 {
		rep.add(notices, o, "left to the authorization server (see -o wide): "+strings.Join(slices.Compact(settings), ", "))
	}
}

// format returns the lines of a section. Findings about the same objects share one heading.
func (rep *report) format(s section) (lines []string) {
	var headings []string
	texts := map[string][]string{}
	for _, f := range rep.findings[s] {
		heading := rep.describe(f.objects, s >= notices && !rep.wide)
		if texts[heading] == nil {
			headings = append(headings, heading)
		}
		texts[heading] = append(texts[heading], f.text)
	}

	for _, heading := range headings {
		if len(texts[heading]) == 1 {
			lines = append(lines, "  "+heading+": "+texts[heading][0])
			continue
		}
		lines = append(lines, "  "+heading+":")
		for _, text := range texts[heading] {
			lines = append(lines, "    - "+text)
		}
	}
	return lines
}

// describe names a set of objects as briefly as possible. If shorten is true, it may omit names.
func (rep *report) describe(objects []*Object, shorten bool) string {
	onlyClients := !slices.ContainsFunc(objects, func(o *Object) bool { return o.Ref.Kind != kinds.Client || o.Rejected != "" })
	unaffected := len(rep.clients) - len(objects)
	switch {
	case onlyClients && unaffected == 0 && len(objects) > 2:
		return fmt.Sprintf("all %d clients", len(objects))
	case onlyClients && len(objects) > maxNames && unaffected <= maxNames/2:
		affected := map[*Object]bool{}
		for _, o := range objects {
			affected[o] = true
		}
		return "all clients except " + rep.names(slices.DeleteFunc(slices.Clone(rep.clients), func(o *Object) bool { return affected[o] }))
	case shorten && len(objects) > maxNames:
		return fmt.Sprintf("%s and %d more", rep.names(objects[:maxNames-1]), len(objects)-maxNames+1)
	}
	return rep.names(objects)
}

// minGeneratedID is the length from which a client ID is assumed to be random, and so meaningless to readers.
const minGeneratedID = 18

// names lists objects. It omits the tenant if there is only one.
func (rep *report) names(objects []*Object) string {
	names := make([]string, len(objects))
	for i, o := range objects {
		names[i] = o.Name
		if rep.tenants == 1 {
			names[i] = strings.TrimPrefix(strings.Replace(o.Name, "/"+o.Ref.Tenant, "", 1), "client/")
		}
		if title := textOf(o.target["client_name"]); title != "" && len(o.Ref.Name) >= minGeneratedID {
			names[i] += " (" + title + ")"
		}
	}
	return strings.Join(names, ", ")
}
