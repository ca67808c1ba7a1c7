package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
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

var restrictionName = lazy.Regexp(`allowed|allowlist|whitelist|deny|restrict|require|enforce|polic(y|ies)$|mfa|2fa`)

// applyUnlisted handles a field that has no rule of its own.
func (o *Object) applyUnlisted(set *ruleSet, f sourceField) {
	switch r := set.wildcardRule(normalize(f.path)); {
	case r != nil:
		o.applyRule(r, f)
	case o.format.RejectUnknownFields && o.Ref.Kind == kinds.Client:
		o.reject("%s is not a known field of %s; remove it if the application does not need it", f.path, o.format.Title)
	case restrictionName().MatchString(normalize(f.path)) && isOn(f.value):
		o.note(f.path, NotImported, rules.Decision, "not a known field of %s, but its name suggests that it restricts access", o.format.Title)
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
	case rules.Consult:
		if isPlainPlaceholder(f.value) {
			n.set(NotImported, rules.Breaking, "%v", literalRequired(textOf(f.value)))
		}
	case rules.Drop:
		if !isHarmless(r, f.value) {
			n.set(NotImported, r.Severity, "%s", r.Text)
			if r.Closes != 0 {
				o.limits.rules = append(o.limits.rules, r)
			}
		}
	case rules.Reject:
		if !isHarmless(r, f.value) {
			o.reject("%s", r.Text)
			o.outOfScope = o.outOfScope || r.Severity != rules.Breaking
		}
	}

	if n.Outcome != Imported {
		n.raise(r.Severity)
	}
	if n.Outcome == NotImported {
		n.raise(lossSeverity(n.target, rules.Notice))
	}
	n.isDefault = !r.Implicit && (f.defaulted || textOf(f.value) == r.Default)
	// If nobody chose the value, the application probably does not rely on it. A lifetime applies regardless.
	if f.defaulted && n.Action && !r.Implicit && r.Type != rules.Lifetime {
		n.Decide, n.Action = false, false
	}
	if f.defaulted && r.Type == rules.Lifetime {
		o.markDefaulted(r.To)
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
	if text, isText := value.(string); isText && r.Separator != "" {
		value = separateItems(text, r.Separator)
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
	if object, isObject := value.(map[string]any); isObject && len(r.Harmless) == 0 {
		// auth0-deploy-cli writes an empty list for each unused trigger.
		return !slices.ContainsFunc(sortedKeys(object), func(name string) bool { return !isEmpty(object[name]) })
	}
	if list, isList := value.([]any); isList {
		return !slices.ContainsFunc(list, func(item any) bool { return !isHarmless(r, item) })
	}
	if slices.Contains(r.Harmless, cmp.Or(numberOf(value), textOf(value))) {
		return true
	}
	return !isOn(value) && !slices.Contains(r.Harmless, "true")
}

// maxQuotedValue is the length of the longest value that a note repeats.
const maxQuotedValue = 40

// valueSuffix returns the value that a note is about, in parentheses, or "" if it adds nothing.
func valueSuffix(f sourceField, n Note) string {
	text := cmp.Or(numberOf(f.value), textOf(f.value))
	isFlag := slices.Contains([]string{"on", "true", "false", "+", "-1"}, text)
	isScalar := len(text) <= maxQuotedValue && !strings.ContainsAny(text, "[{,")
	switch {
	case isSecretField(f.path):
		return ""
	case isFlag || !isScalar || strings.Contains(n.Detail, text):
		return ""
	case f.defaulted:
		return " (" + text + " by default)"
	case n.Decide:
		return " (" + text + ")"
	}
	return ""
}

// isSecretField reports whether a source field may hold a secret, rather than say where it is.
func isSecretField(path string) bool {
	name := normalize(path)
	isReference := strings.HasSuffix(name, "name") || strings.HasSuffix(name, "file")
	return !isReference && (strings.Contains(name, "secret") || strings.Contains(name, "salt") || strings.Contains(name, "hook"))
}

var securityFields = lazy.Regexp(`issuer|_ttl|max_age|require_|acr_|_providers|_encrypt|channel_logout|subject_type|sector_|_signing_alg|request_uris`)

// lossSeverity returns the severity of losing the value for a manifest field. It is a decision if that
// weakens logins, makes them last longer, or changes how users are identified. Otherwise it is usual.
func lossSeverity(field string, usual rules.Severity) rules.Severity {
	if securityFields().MatchString(field) {
		return rules.Decision
	}
	return usual
}
