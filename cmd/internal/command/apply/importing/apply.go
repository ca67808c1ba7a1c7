package importing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/lazy"
)

// applyRules applies each rule in order, and then handles the fields that have no rule.
func (o *Object) applyRules(set *ruleSet) {
	for i := range set.rules {
		r := &set.rules[i]
		for _, name := range r.Names() {
			if f := o.source[normalize(name)]; !o.isMissing(f.value) {
				o.applyRule(r, f)
				break
			}
		}
	}

	for _, name := range sortedKeys(o.source) {
		switch f := o.source[name]; {
		case isEmpty(f.value):
			continue
		case strings.Contains(name, "#"): // a translation, such as client_name#ja
			o.target["localized"].(map[string]any)[f.path] = textOf(f.value)
		case len(set.rules) > 0 && !set.covers(name):
			o.applyUnlisted(set, f)
		}
	}
}

// applyUnlisted handles a field that has no rule of its own.
func (o *Object) applyUnlisted(set *ruleSet, f sourceField) {
	switch r := set.wildcardRule(normalize(f.path)); {
	case r != nil:
		o.applyRule(r, f)
	case o.format.RejectUnknownFields && o.Ref.Kind == "client":
		o.reject("%s is not a known field of %s; remove it if the application does not need it", f.path, o.format.Title)
	default:
		o.note(f.path, NotImported, rules.Notice, "not a known field of %s", o.format.Title)
	}
}

// applyRule applies a rule to a field and records the outcome.
func (o *Object) applyRule(r *rules.Rule, f sourceField) {
	if o.isMissing(f.value) || !o.satisfies(r.When) {
		return
	}

	n := Note{Field: f.path, Outcome: Imported}
	switch r.Action {
	case rules.Copy:
		o.copyField(r, &n, f.value)
	case rules.Convert:
		converters[r.Converter](o, &n, f.value)
	case rules.Drop:
		if !isHarmless(r, f.value) {
			n.set(NotImported, r.Severity, "%s", r.Text)
		}
	case rules.Reject:
		if !isHarmless(r, f.value) {
			o.reject("%s", r.Text)
		}
	}

	if n.Outcome != Imported {
		n.raise(r.Severity)
	}
	if n.Outcome == NotImported && affectsSecurity(n.target) {
		n.raise(rules.Decision)
	}
	if f.defaulted && !n.isSignificant() {
		return // the file does not mention the field, and nothing is lost
	}
	n.Detail += valueSuffix(f, n)
	o.Notes = append(o.Notes, n)
}

// copyField performs the action [rules.Copy].
func (o *Object) copyField(r *rules.Rule, n *Note, value any) {
	if r.Value != "" && !isOn(value) {
		return
	}
	for _, field := range r.To {
		o.set(field, n, translate(r, value))
		o.remove(field, r.Except...)
	}
	if r.Severity == rules.Decision && isOn(value) {
		n.set(Changed, r.Severity, "%s", r.Text)
	}
}

// translate returns the value that a rule writes for a source value.
func translate(r *rules.Rule, value any) any {
	for from, to := range r.Map {
		if strings.EqualFold(from, textOf(value)) {
			return to
		}
	}
	if fixed := cmp.Or(r.Value, r.Otherwise); fixed != "" {
		return fixed
	}
	return value
}

// isHarmless reports whether nothing is lost if a value is not imported; see [rules.Rule.Harmless].
func isHarmless(r *rules.Rule, value any) bool {
	if list, isList := value.([]any); isList {
		return !slices.ContainsFunc(list, func(item any) bool { return !isHarmless(r, item) })
	}
	if slices.Contains(r.Harmless, textOf(value)) {
		return true
	}
	return !isOn(value) && !slices.Contains(r.Harmless, "true")
}

// maxQuotedValue is the length of the longest value that a note repeats.
const maxQuotedValue = 40

// valueSuffix returns the value that a note is about, in parentheses, or "" if it adds nothing.
func valueSuffix(f sourceField, n Note) string {
	text := textOf(f.value)
	isFlag := text == "on" || text == "true"
	isScalar := len(text) <= maxQuotedValue && !strings.ContainsAny(text, "[,")
	switch {
	case isFlag || !isScalar:
		return ""
	case f.defaulted:
		return " (" + text + " by default)"
	case n.Decide:
		return " (" + text + ")"
	}
	return ""
}

var securityFields = lazy.Regexp(`issuer|_ttl|max_age|require_|acr_|_providers|_encrypt|channel_logout|subject_type|sector_`)

// affectsSecurity reports whether losing a manifest field weakens logins, makes them last longer, or
// changes how users are identified.
func affectsSecurity(field string) bool { return securityFields().MatchString(field) }
