package importing

import (
	"fmt"
	"slices"
	"strings"
)

// Totals counts what became of clients and of their fields.
type Totals struct {
	Clients  int `json:"clients"`
	Imported int `json:"clients_carried"`
	Noted    int `json:"clients_noted"`    // of those that were carried: something was changed or left out
	Disabled int `json:"clients_disabled"` // of those that were carried
	Rejected int `json:"clients_refused"`

	Fields        int `json:"fields"`
	FieldsCarried int `json:"fields_carried"`
	FieldsChanged int `json:"fields_changed"`
	FieldsLeftOut int `json:"fields_left_out"`
}

// Totals counts the clients, and the fields of those that were carried.
func (r *Result) Totals() (t Totals) {
	fields := map[Outcome]*int{Imported: &t.FieldsCarried, Changed: &t.FieldsChanged, NotImported: &t.FieldsLeftOut}
	count := func(n *int, counts bool) {
		if counts {
			*n++
		}
	}
	for _, o := range r.Objects {
		isClient := o.Ref.Kind == "client"
		carried := isClient && o.Rejected == ""
		count(&t.Clients, isClient)
		count(&t.Rejected, isClient && !carried)
		count(&t.Imported, carried)
		count(&t.Disabled, carried && o.Disabled)
		count(&t.Noted, carried && slices.ContainsFunc(o.Notes, Note.isSignificant))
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
	"N not imported",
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
	add(1, o.Rejected != "", o.Rejected)
	add(2, o.Disabled, "its manifest has "+strings.Join(o.list("redirect_uris"), ", ")+" for now")
	add(3, o.NeedsSecret, "")
	add(4, o.SecretEnv != "", o.SecretEnv)
	for _, n := range o.Notes {
		at := map[Outcome]int{Changed: 5, NotImported: 6}[n.Outcome]
		if n.Decide {
			at = 0
		}
		add(at, n.isSignificant() && o.Rejected == "", n.Field+": "+n.Detail)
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
	if title := textOf(o.target["client_name"]); len(name) >= 18 && title != "" { // an id that a server has made
		name += " (" + title + ")"
	}
	return name
}
