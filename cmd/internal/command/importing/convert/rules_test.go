package convert

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

var update = flag.Bool("update", false, "rewrite testdata/rules.txt")

// placedRule is a rule with the format and the kind of object that it belongs to.
type placedRule struct {
	*rules.Rule
	format *format
	kind   string
	set    *ruleSet
	index  int
}

func (r placedRule) String() string { return r.format.Title + " " + r.kind + " " + r.Field }

func allRules() (all []placedRule) {
	for _, f := range formats() {
		for i, set := range []*ruleSet{f.server, f.client, f.scope} {
			kind := []string{"tenant", "client", "scope"}[i]
			if kind == "tenant" && f.Name == "other" && f.Title != "AppAuth" {
				continue // these formats share their server rules
			}
			for j := range set.rules {
				all = append(all, placedRule{&set.rules[j], f, kind, set, j})
			}
		}
	}
	return all
}

func (r placedRule) conditions() []rules.Condition {
	all := slices.Clone(r.When)
	for _, d := range r.DefaultIf {
		all = append(all, d.When...)
	}
	return all
}

// referencedFields returns the fields that conditions and defaults read, as "TITLE FIELD".
func referencedFields() map[string]bool {
	referenced := map[string]bool{}
	for _, r := range allRules() {
		for _, c := range r.conditions() {
			referenced[r.format.Title+" "+c.Field] = true
		}
		for _, d := range r.Defaults() {
			referenced[r.format.Title+" "+d.From] = true
		}
	}
	return referenced
}

func TestRulesAreWellFormed(t *testing.T) {
	for _, r := range allRules() {
		wantTrue := func(ok bool, problem string) {
			if !ok {
				t.Errorf("%s: %s", r, problem)
			}
		}
		hasRule := func(field string) bool {
			return r.set.fields[normalize(field)] || r.format.server.fields[normalize(field)]
		}
		loses := r.Action == rules.Drop || r.Action == rules.Reject
		translates := r.Value != "" || r.Map != nil || r.Otherwise != ""

		wantTrue(r.Action != 0, "Action is required")
		wantTrue(!loses || r.Text != "", "Drop and Reject need a Text for the report")
		wantTrue(len(r.Text) <= 140 && !strings.Contains(r.Text, "|"), "Text must have at most 140 characters and no |")
		wantTrue(loses || r.Harmless == nil, "Harmless applies only to Drop and Reject")
		wantTrue(r.Action != rules.Copy || r.To != nil, "Copy needs To")
		wantTrue(r.Action == rules.Copy || r.Action == rules.Convert || r.To == nil, "To applies only to Copy and Convert")
		wantTrue(r.Action == rules.Copy || !translates, "Value, Map and Otherwise apply only to Copy")
		wantTrue(r.Except == nil || r.Action == rules.Copy || r.Closes == rules.UserScopes, "Except applies only to Copy and UserScopes")
		wantTrue(r.Closes == 0 || r.Closes == rules.Affected || r.kind == "client", "only Affected can close something for a "+r.kind)
		wantTrue((r.Action == rules.Convert) == (converters[r.Converter] != nil), "Convert and Converter go together")
		wantTrue(r.Default == "" || r.DefaultFrom == "", "Default and DefaultFrom exclude each other")

		patterns := slices.Clone(r.Except)
		for _, c := range r.conditions() {
			wantTrue(hasRule(c.Field), "a condition refers to "+c.Field+", which has no rule")
			patterns = append(patterns, c.Values...)
		}
		for _, d := range r.Defaults() {
			wantTrue(d.From == "" || hasRule(d.From), "a default refers to "+d.From+", which has no rule")
		}
		for _, pattern := range patterns {
			_, err := path.Match(pattern, "")
			wantTrue(err == nil, "invalid pattern "+pattern)
		}
		for _, target := range r.To {
			spec, exists := fields.Lookup(r.kind, target)
			wantTrue(exists || target == "client_secret", "a "+r.kind+" has no field "+target+"; see cpctl explain "+r.kind)
			if r.Action != rules.Copy || translates {
				continue
			}
			wantTrue(spec.Type != store.TypeBoolean || r.Type == rules.Bool || r.DefaultFrom != "", "needs Type: Bool, or any text would turn "+target+" on")
			wantTrue(spec.Type != store.TypeDuration || r.Type == rules.Lifetime, "needs Type: Lifetime")
		}
	}
}

// TestRulesTakeEffect converts matching inputs with and without each rule, and requires
// different results. It also compares each rule's effect with testdata/rules.txt, so that
// changes show up in code review. That file omits only the minor notes.
func TestRulesTakeEffect(t *testing.T) {
	referenced := referencedFields()
	var got strings.Builder
	for _, f := range formats() {
		loopback := [...]string{"ExactPort", "AnyPortOnIP", "AnyPortIfOmitted", "AnyPortIfNative"}[f.Loopback]
		fmt.Fprintf(&got, "%s: Loopback=%s EmptyListIsMissing=%t RejectUnknownFields=%t PageSizes=%v Layout=%v\n",
			f.Title, loopback, f.EmptyListIsMissing, f.RejectUnknownFields, f.PageSizes, f.Layout)
	}
	for _, r := range allRules() {
		isReferenced := referenced[r.format.Title+" "+r.Field]
		listsObjects := r.Field == "clients" || slices.Contains(r.format.ScopePaths, r.Field) || slices.Contains(r.format.ClientPaths, r.Field)

		var effects []string
		switch r.Action {
		case rules.Convert, rules.Consult:
			hasExample := slices.ContainsFunc(codeExamples, func(e codeExample) bool { return e.field == r.Field })
			readByRules := r.Action == rules.Consult && (isReferenced || listsObjects)
			if !hasExample && !readByRules {
				t.Errorf("%s: add a case to codeExamples that shows its effect", r)
			}
		default:
			if effects = r.effects(); len(effects) == 0 {
				t.Errorf("%s has no effect", r)
			}
		}

		if r.Severity != rules.Minor || r.Action != rules.Drop || isReferenced {
			fmt.Fprintf(&got, "%s:%s\n%s", r, r.definition(), strings.Join(effects, ""))
		}
	}

	const golden = "testdata/rules.txt"
	if *update {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got.String(), "\n"), strings.Split(string(want), "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("%s:%d:\n got: %s\nwant: %s\nif the change is intended, run this test with -update", golden, i+1, gotLines[i], wantLines[i])
		}
	}
}

// definition formats the fields of a rule that affect the result.
func (r placedRule) definition() string {
	names := map[any]string{
		rules.Copy: "Copy", rules.Drop: "Drop", rules.Reject: "Reject", rules.Convert: "Convert", rules.Consult: "Consult",
		rules.Bool: "Bool", rules.Lifetime: "Lifetime", rules.Minor: "Minor", rules.Breaking: "Breaking", rules.Decision: "Decision",
		rules.Logins: "Logins", rules.WholeClient: "WholeClient", rules.UserScopes: "UserScopes", rules.ServiceScopes: "ServiceScopes",
		rules.Affected: "Affected", rules.EveryLogin: "EveryLogin", rules.SameAccess: "SameAccess", rules.NotServed: "NotServed", rules.NotInExport: "NotInExport",
	}
	var b strings.Builder
	for field, value := range reflect.ValueOf(*r.Rule).Fields() {
		if value.IsZero() || slices.Contains([]string{"Field", "Text", "DefaultText", "Source"}, field.Name) {
			continue
		}
		if value.Kind() == reflect.Int {
			fmt.Fprintf(&b, " %s", names[value.Interface()])
		} else {
			fmt.Fprintf(&b, " %s=%v", field.Name, value)
		}
	}
	return b.String()
}

// effects returns a line for each test input whose result the rule changes.
func (r placedRule) effects() (lines []string) {
	disabled := *r.set
	disabled.rules = slices.Clone(r.set.rules)
	disabled.rules[r.index].Action = rules.Consult

	for _, p := range r.probes() {
		without := p.convert(r, &disabled)
		added := slices.DeleteFunc(p.convert(r, r.set), func(fact string) bool {
			i := slices.Index(without, fact)
			if i >= 0 {
				without = slices.Delete(without, i, i+1)
			}
			return i >= 0
		})
		if len(added) > 0 {
			lines = append(lines, fmt.Sprintf("\t%s => %s\n", p.label, strings.Join(added, ", ")))
		}
	}
	return slices.Compact(lines)
}

// probe is a test input for one conversion rule. Its keys are dotted field paths.
type probe struct {
	label          string
	object, server map[string]any
}

// convert applies a rule set to the probe, and returns the resulting fields and notes.
func (p probe) convert(r placedRule, set *ruleSet) (facts []string) {
	tenant := &Object{Ref: store.Ref{Tenant: "acme"}, format: r.format, options: &Options{Now: now}}
	if r.kind != "tenant" {
		tenant.source = map[string]sourceField{}
		tenant.tenant = &Object{}
		tenant.readSource(r.format.server, p.server)
	}
	o := newObject(r.kind, tenant, set, p.object)

	for _, field := range sortedKeys(o.target) {
		facts = append(facts, fmt.Sprintf("%s=%.100s", field, encode(o.target[field])))
	}
	for _, n := range o.Notes {
		switch {
		case n.Action:
			facts = append(facts, "action")
		case n.Decide:
			facts = append(facts, "decision")
		case n.isSignificant():
			facts = append(facts, "notice")
		case n.Minor:
			facts = append(facts, "minor note")
		}
	}
	return append(facts, "secret="+o.Secret, fmt.Sprint("rejected=", o.Rejected != ""))
}

// probes returns inputs that meet the rule's conditions: one for each default of its field, and one
// for each value that the rule distinguishes.
func (r placedRule) probes() (all []probe) {
	for _, other := range r.set.rules {
		if other.Field != r.Field {
			continue
		}
		for _, d := range other.Defaults() {
			for _, value := range r.values() {
				p := r.newProbe("missing", slices.Concat(r.When, d.When))
				if d.From != "" {
					p.fieldsOf(r, d.From)[d.From] = value
					p.label = d.From + "=" + textOf(value)
				}
				delete(p.object, r.Field)
				all = append(all, p)
				if d.From == "" {
					break
				}
			}
		}
	}
	if r.Implicit {
		return all
	}
	for _, value := range r.values() {
		p := r.newProbe(textOf(value), r.When)
		p.object[strings.ReplaceAll(r.Field, "*", "Example")] = value
		all = append(all, p)
	}
	return all
}

// values returns the values of its field that a rule distinguishes.
func (r placedRule) values() []any {
	if required, exists := r.newProbe("", r.When).object[r.Field].([]any); exists {
		return []any{required, append([]any{"other"}, required...)}
	}
	values := []any{r.sample()}
	if r.isBool(r.Field) {
		values = append(values, false)
	}
	for _, value := range slices.Concat(sortedKeys(r.Map), r.Harmless) {
		values = append(values, value)
	}
	for _, pattern := range r.Except {
		values = append(values, []any{r.sample(), matching(pattern)})
	}
	return values
}

// newProbe returns an input that meets the conditions. All other booleans are false, so that their
// rules do not hide the effect of this one.
func (r placedRule) newProbe(label string, conditions []rules.Condition) probe {
	p := probe{label, map[string]any{}, map[string]any{}}
	for _, other := range r.set.rules {
		switch {
		case other.Type == rules.Bool && !other.Implicit:
			p.object[other.Field] = false
		case other.Action == rules.Copy && slices.Equal(other.To, []string{"redirect_uris"}) && !slices.Contains(r.To, "redirect_uris"):
			p.object[other.Field] = "https://app.example/cb"
		}
	}

	for _, c := range conditions {
		source := p.fieldsOf(r, c.Field)
		list, isList := source[c.Field].([]any)
		switch hasValues := len(c.Values) > 0; {
		case hasValues && !c.Not:
			source[c.Field] = append(list, matching(c.Values[0]))
		case !c.Not && r.isBool(c.Field):
			source[c.Field] = true
		case !c.Not:
			source[c.Field] = "3600" // also valid as a lifetime
		case !isList && (hasValues || source[c.Field] != false):
			delete(source, c.Field)
		}
	}
	return p
}

func (r placedRule) isBool(field string) bool {
	return slices.ContainsFunc(slices.Concat(r.set.rules, r.format.Server), func(other rules.Rule) bool {
		return other.Field == field && other.Type == rules.Bool
	})
}

// fieldsOf returns the map in the test input that holds the given field.
func (p probe) fieldsOf(r placedRule, field string) map[string]any {
	inherited := r.Implicit && field == r.Field
	if r.kind == "tenant" || (r.set.fields[normalize(field)] && !inherited) {
		return p.object
	}
	return p.server
}

// matching returns a string that matches a pattern.
func matching(pattern string) string {
	return strings.NewReplacer(`\*`, "*", "*", "x").Replace(pattern)
}

// sample returns a value that is valid for the first field that the rule sets.
func (r placedRule) sample() any {
	if len(r.To) == 0 {
		if r.isBool(r.Field) {
			return true
		}
		return "7"
	}
	spec, _ := fields.Lookup(r.kind, r.To[0])
	switch {
	case r.isBool(r.Field) || spec.Type == store.TypeBoolean:
		return true
	case spec.Type == store.TypeDuration:
		return "7s"
	case r.To[0] == "jwks":
		return `{"keys":[{"kty":"OKP"}]}`
	case r.To[0] == "grant_types":
		return "client_credentials"
	case strings.Contains(r.To[0], "uri") || strings.Contains(r.To[0], "origins"):
		return "https://other.example"
	}
	return "7"
}

func TestRulesTreatADefaultLikeTheSameExplicitValue(t *testing.T) {
	for _, r := range allRules() {
		if r.kind != "client" || r.Default == "" || r.DefaultIf != nil || r.Implicit {
			continue
		}
		client := minimalClient(r.format)
		without := string(convertClient(t, r.format, client).Manifest)
		client[r.Field] = r.Default
		if with := string(convertClient(t, r.format, client).Manifest); with != without {
			t.Errorf("%s: without the field:\n%s\nwith %s:\n%s", r, without, r.Default, with)
		}
	}
}

// An invalid boolean must never grant a permission or remove a check.
func TestRulesRejectAClientWithAnInvalidBool(t *testing.T) {
	for _, r := range allRules() {
		if r.kind != "client" || r.Type != rules.Bool {
			continue
		}
		client := minimalClient(r.format)
		client[r.Field] = "${SWITCH}"
		if o := convertClient(t, r.format, client); !strings.Contains(o.Rejected, r.Field+` has the invalid value "${SWITCH}"`) {
			t.Errorf("%s: rejected with %q: %s", r, o.Rejected, o.Manifest)
		}
	}
}

// A placeholder in a field that is imported must be named in the report, and must not reach the manifest.
func TestRulesReportAPlaceholder(t *testing.T) {
	for _, r := range allRules() {
		if r.Action != rules.Copy || r.Implicit || r.When != nil || r.kind == "scope" {
			continue
		}
		client := minimalClient(r.format)
		e := &export{format: r.format, clients: []any{client}, settings: map[string]any{}}
		if r.kind == "client" {
			client[r.Field] = "##UNSET##"
		} else {
			e.settings[r.Field] = "##UNSET##"
		}
		result := &Result{byName: map[string]*Object{}, options: &Options{Now: now}}
		if err := result.addExport(e, "acme"); err != nil {
			t.Fatal(err)
		}

		o := result.Objects[slices.IndexFunc(result.Objects, func(o *Object) bool { return o.Ref.Kind == r.kind })]
		o.writeManifest()
		reported := o.Rejected != "" || strings.Contains(strings.Join(result.Report(false), "\n"), "UNSET")
		isSecret := slices.Contains(r.To, "client_secret") // becomes an environment variable, if the client needs it
		if !isSecret {
			assert.True(t, reported, "%s: the unset variable is not reported", r)
		}
		assert.NotContains(t, string(o.Manifest)+o.Secret, "UNSET", "%s", r)
	}
}

// minimalClient returns a client with an ID and a redirect URI.
func minimalClient(f *format) map[string]any {
	client := map[string]any{}
	for _, r := range f.Client {
		switch {
		case slices.Equal(r.To, []string{"client_id"}):
			client[r.Field] = "app"
		case slices.Equal(r.To, []string{"redirect_uris"}):
			client[r.Field] = []any{"https://app.example/cb"}
		}
	}
	return client
}

func convertClient(t *testing.T, f *format, client map[string]any) *Object {
	t.Helper()
	r := &Result{byName: map[string]*Object{}, options: &Options{Now: now}}
	if err := r.addExport(&export{format: f, clients: []any{maps.Clone(client)}}, "acme"); err != nil {
		t.Fatal(err)
	}
	o := r.Objects[slices.IndexFunc(r.Objects, func(o *Object) bool { return o.Ref.Kind == "client" })]
	o.writeManifest()
	return o
}
