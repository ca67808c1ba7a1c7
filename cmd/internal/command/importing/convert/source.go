package convert

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

// sourceField is a field of the other server.
type sourceField struct {
	// path is spelled as in the file.
	path  string
	value any
	// defaulted is true if the file lacks the field, so value is the other server's default.
	defaulted bool
}

// readSource collects the fields of an object, validates them and fills in the defaults.
func (o *Object) readSource(set *ruleSet, source any) {
	o.flatten(set, "", source)

	// An Authelia client refers to its lifetimes by name.
	lifespans := o.tenant.get("identity_providers.oidc.lifespans.custom")
	o.flatten(set, "lifespan.", valueAt(lifespans, textOf(o.get("lifespan"))))

	// The defaults are added together, so that none of them depends on the order of the rules.
	defaults := map[string]sourceField{}
	for i := range set.rules {
		r := &set.rules[i]
		if o.validateField(set, r) {
			continue
		}
		if value, found := o.defaultOf(r); found {
			defaults[normalize(r.Field)] = sourceField{path: r.Field, value: value, defaulted: true}
		}
	}
	maps.Copy(o.source, defaults)
}

// flatten adds the fields of value under dotted paths. It descends into an object only if a rule
// refers to one of its fields. In a list of objects, the first value that matters is used, so that
// a harmless item cannot hide a restriction in a later one.
func (o *Object) flatten(set *ruleSet, prefix string, value any) {
	for _, item := range objects(value) {
		o.flatten(set, prefix, item)
	}
	object, _ := value.(map[string]any)
	for _, name := range sortedKeys(object) {
		path := prefix + name
		if !set.matters(path, o.get(path)) {
			o.put(path, object[name])
		}
		if set.parents[normalize(path)] {
			o.flatten(set, path+".", object[name])
		}
	}
}

// get returns the value of a source field, or nil.
func (o *Object) get(path string) any { return o.source[normalize(path)].value }

// lookUp is like [Object.get], but falls back to the server-wide field.
func (o *Object) lookUp(path string) any { return cmp.Or(o.get(path), o.tenant.get(path)) }

// put sets the value of a source field.
func (o *Object) put(path string, value any) {
	o.source[normalize(path)] = sourceField{path: path, value: value}
}

// isMissing reports whether the other server treats a value like a missing field.
func (o *Object) isMissing(value any) bool {
	if textOf(value) == "[]" {
		return o.format.EmptyListIsMissing
	}
	return isEmpty(value)
}

// validateField checks the field of a rule against its type, and reports whether it has a value.
func (o *Object) validateField(set *ruleSet, r *rules.Rule) (present bool) {
	for _, name := range r.Names() {
		if f := o.source[normalize(name)]; !isEmpty(f.value) {
			switch {
			case r.Type == rules.Lifetime:
				o.validateLifetime(f)
			case r.Type == rules.Bool:
				o.validateBool(f)
			case isChoice(r) && hasPlaceholder(textOf(f.value)):
				o.reportInvalid(f)
			case set.isSwitch(r) && isPlainPlaceholder(f.value):
				o.reportInvalid(f)
				o.put(f.path, nil)
			}
		}

		zeroLifetime := r.Type == rules.Lifetime && !isOn(o.get(name))
		if !o.isMissing(o.get(name)) && !zeroLifetime {
			return true
		}
	}
	return false
}

// isChoice reports whether a rule selects among several values.
func isChoice(r *rules.Rule) bool {
	return len(r.Map) > 1 || (len(r.Map) == 1 && r.Otherwise != "")
}

// validateLifetime removes an invalid lifetime, so that its default applies.
func (o *Object) validateLifetime(f sourceField) {
	_, err := parseLifetime(f.path, f.value)
	if hasPlaceholder(textOf(f.value)) {
		_, err = o.lifetimeVariable(f.path, f.value)
	}
	if err != nil {
		o.note(f.path, NotImported, rules.Decision, "%v; the default of %s is used", err, o.format.Title)
		o.put(f.path, nil)
	}
}

// validateBool replaces the value of a field with true or false.
func (o *Object) validateBool(f sourceField) {
	text := strings.ToLower(textOf(f.value))
	on := slices.Contains(trueWords, text)
	valid := on || slices.Contains(falseWords, text)
	if strings.HasPrefix(f.path, "attributes.") { // Keycloak reads any other text as false
		on, valid = text == "true", !hasPlaceholder(textOf(f.value))
	}
	if !valid {
		o.reportInvalid(f)
	}
	o.put(f.path, on)
}

// reportInvalid handles a boolean or a choice that cannot be read. Guessing could grant access, so a
// client is rejected.
func (o *Object) reportInvalid(f sourceField) {
	if o.Ref.Kind == kinds.Client {
		o.reject("%s has the invalid value %.40q; write the actual value in the file", f.path, textOf(f.value))
		return
	}
	o.note(f.path, NotImported, rules.Decision, "the invalid value %.40q is treated as false", textOf(f.value))
}

// defaultOf returns the value that the other server uses if the field of a rule is missing.
func (o *Object) defaultOf(r *rules.Rule) (value any, found bool) {
	for _, d := range r.Defaults() {
		if o.satisfies(d.When) {
			return cmp.Or(o.lookUp(d.From), any(d.Value)), true
		}
	}
	return nil, false
}

// satisfies reports whether all conditions hold.
func (o *Object) satisfies(conditions []rules.Condition) bool {
	for _, c := range conditions {
		value := o.lookUp(c.Field)
		holds := isOn(value)
		if len(c.Values) > 0 {
			holds = slices.ContainsFunc(words(value), func(word string) bool { return matchesAny(c.Values, word) })
		}
		if holds == c.Not {
			return false
		}
	}
	return true
}
