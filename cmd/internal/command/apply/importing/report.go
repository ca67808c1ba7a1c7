package importing

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// Outcome is what became of a field.
type Outcome string

// The outcomes.
const (
	Carried Outcome = "carried"
	Changed Outcome = "changed"  // it means the same, or says how not
	LeftOut Outcome = "left_out" // with the reason
)

// Note says what became of a field of the export.
type Note struct {
	Field   string  `json:"field"`
	Outcome Outcome `json:"outcome"`
	Detail  string  `json:"detail,omitempty"`
	Minor   bool    `json:"minor,omitempty"`  // of little interest
	Decide  bool    `json:"decide,omitempty"` // without it logins are weaker or longer
	member  string  // of the manifest, that has the value
}

// become gives a note its outcome and its text, which says as in the tables if there is something to decide.
func (n *Note) become(outcome Outcome, format string, args ...any) {
	n.Outcome = outcome
	n.Detail, n.Decide = strings.CutPrefix(fmt.Sprintf(format, args...), decide)
}

// counts reports whether a note is worth reading.
func (n Note) counts() bool { return n.Outcome != Carried && !n.Minor }

// Object is a tenant, a client or a scope of the export.
type Object struct {
	Ref         store.Ref       `json:"-"`
	Name        string          `json:"name"` // client/acme/web
	Refused     string          `json:"refused,omitempty"`
	Disabled    bool            `json:"disabled,omitempty"`     // it has to be looked at before it is used
	NeedsSecret bool            `json:"needs_secret,omitempty"` // which the export does not have
	Notes       []Note          `json:"fields"`
	Manifest    json.RawMessage `json:"-"` // nil if it was refused

	Secret    string `json:"-"` // of a client, or its hash; "" if the export has none
	SecretEnv string `json:"-"` // the variable that has it, if the export names one

	format  *format
	fields  map[string]field      // of the export, by plainName
	members map[string]any        // of the manifest, by path
	indexes map[string]*listIndex // of the lists among members; see add
	around  *Object               // its tenant
	now     time.Time
}

func (o *Object) note(field string, outcome Outcome, format string, args ...any) {
	n := Note{Field: field}
	n.become(outcome, format, args...)
	o.Notes = append(o.Notes, n)
}

// refuse says why the object cannot be carried at all.
func (o *Object) refuse(format string, args ...any) {
	if o.Refused == "" {
		o.Refused = fmt.Sprintf(format, args...)
	}
}

// reasons says why members that a text names are not there.
func (o *Object) reasons(text string) string {
	var all []string
	for _, n := range o.Notes {
		if n.Outcome == LeftOut && n.member != "" && strings.Contains(text, n.member) {
			all = append(all, n.Field+" "+n.Detail)
		}
	}
	return strings.Join(all, "; ")
}

// Result is what became of an export.
type Result struct {
	Format  string
	Objects []*Object // tenants, then scopes, then clients

	named map[string]*Object
	now   time.Time
}

// Totals counts what became of clients and of their fields.
type Totals struct {
	Clients  int `json:"clients"`
	Carried  int `json:"clients_carried"`
	Noted    int `json:"clients_noted"`    // of those that were carried: something was changed or left out
	Disabled int `json:"clients_disabled"` // of those that were carried
	Refused  int `json:"clients_refused"`

	Fields        int `json:"fields"`
	FieldsCarried int `json:"fields_carried"`
	FieldsChanged int `json:"fields_changed"`
	FieldsLeftOut int `json:"fields_left_out"`
}

// Totals counts the clients, and the fields of those that were carried.
func (r *Result) Totals() (t Totals) {
	fields := map[Outcome]*int{Carried: &t.FieldsCarried, Changed: &t.FieldsChanged, LeftOut: &t.FieldsLeftOut}
	count := func(n *int, counts bool) {
		if counts {
			*n++
		}
	}
	for _, o := range r.Objects {
		isClient := o.Ref.Kind == "client"
		carried := isClient && o.Refused == ""
		count(&t.Clients, isClient)
		count(&t.Refused, isClient && !carried)
		count(&t.Carried, carried)
		count(&t.Disabled, carried && o.Disabled)
		count(&t.Noted, carried && slices.ContainsFunc(o.Notes, Note.counts))
		for _, n := range o.Notes {
			count(&t.Fields, carried)
			count(fields[n.Outcome], carried)
		}
	}
	return t
}

// titles are those of the parts of the report, the most important first. N is the number of objects.
var titles = []string{
	"decide these before you go on",
	"N not carried",
	`N to enable once their redirect URI is exact (name its origin in allowed_cors_origins, and take out "enabled: false")`,
	"N without a secret, which the export does not have: name a file with it or its hash (client_secret: {file: PATH}), " +
		"or have new ones made by apply --secrets-out DIR",
	"N with a secret that apply reads from a variable of the environment",
	"changed",
	"left out",
}

// tasks returns what there is to read about an object, for each of the titles.
func (o *Object) tasks() (all [7][]string) {
	add := func(at int, is bool, text string) {
		if is {
			all[at] = append(all[at], text)
		}
	}
	add(1, o.Refused != "", o.Refused)
	add(2, o.Disabled, "its manifest has "+strings.Join(o.list("redirect_uris"), ", ")+" for now")
	add(3, o.NeedsSecret, "")
	add(4, o.SecretEnv != "", o.SecretEnv)
	for _, n := range o.Notes {
		at := map[Outcome]int{Changed: 5, LeftOut: 6}[n.Outcome]
		if n.Decide {
			at = 0
		}
		add(at, n.counts() && o.Refused == "", n.Field+": "+n.Detail)
	}
	return all
}

// Report returns the lines of the report, by tasks. Equal lines about several objects are one, with all their names.
func (r *Result) Report() (lines []string) {
	for at, title := range titles {
		var texts []string
		names := map[string][]string{}
		count := 0
		for _, o := range r.Objects {
			for _, text := range o.tasks()[at] {
				if names[text] == nil {
					texts = append(texts, text)
				}
				names[text] = append(names[text], r.shortName(o))
				count++
			}
		}

		if count > 0 {
			lines = append(lines, strings.Replace(title, "N ", fmt.Sprint(count, " "), 1)+":")
		}
		for _, text := range texts {
			lines = append(lines, strings.TrimRight("  "+strings.Join(names[text], ", ")+": "+text, ": "))
		}
	}
	return lines
}

// shortName is the name of an object without its tenant, if there is one tenant.
func (r *Result) shortName(o *Object) string {
	if len(r.Objects) > 1 && r.Objects[1].Ref.Kind == "tenant" { // tenants come first
		return o.Name
	}
	name := strings.TrimPrefix(strings.Replace(o.Name, "/"+o.Ref.Tenant, "", 1), "client/")
	if title := textOf(o.members["client_name"]); len(name) >= 18 && title != "" { // an id that a server has made
		name += " (" + title + ")"
	}
	return name
}
