package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// A placeholder is a part of a value that another program was meant to fill in. It never becomes a
// literal value. By default it is dropped and reported. With [Options.Placeholders], it becomes a
// variable such as ${HOST}, which "cpctl apply --values" fills in.

// template matches the placeholders that are unlikely to occur by chance, even in a random secret.
var template = lazy.Regexp(`\{\{.*\}\}|\{%.*%\}|<%.*%>|[$#]\{.*\}|\$\(.*\)|\(\(\S+\)\)|##\w+##|@@\w+@@|^![\w/]+ |^@[A-Za-z_][\w.-]*@$`)

// namedPlaceholder matches the placeholders that refer to a variable. One of its groups captures the name.
var namedPlaceholder = lazy.Regexp(strings.ReplaceAll(strings.Join([]string{
	`\$\{(?:env[.:])?NAME(?::[^}]*)?\}`, // shells and Keycloak
	`\$\(env:NAME(?::[^)]*)?\)`,         // keycloak-config-cli
	`\B\$([A-Z_][A-Z0-9_]{2,})\b`,       // Dex and envsubst
	`##NAME##`, `@@NAME@@`,              // auth0-deploy-cli
	`\B@NAME@`, // Autoconf, Maven and Nix
	`\b__([A-Z][A-Z0-9_]*?)__`, `#\{NAME\}#?`, `\(\(NAME\)\)`, `^!ENV +NAME$`,
	`\{\{-? *(?:must|get)?[eE]nv "NAME" *-?\}\}`,                 // Authelia and gomplate
	`\{\{-? *(?:\.Values|\.Env)?\.?NAME *(?:\| *quote *)?-?\}\}`, // Helm and Jinja
}, "|"), "NAME", `([A-Za-z_][\w.-]*)`))

// variable matches a variable in a manifest.
var variable = lazy.Regexp(`\$\{(\w+)\}`)

// hasSign reports whether text has one of the signs that every placeholder contains. It is much faster than the patterns.
func hasSign(text string) bool {
	return strings.ContainsAny(text, "{<$(#@!") || strings.Contains(text, "__")
}

func hasPlaceholder(text string) bool {
	return hasSign(text) && (template().MatchString(text) || namedPlaceholder().MatchString(text))
}

// isPlainPlaceholder reports whether a string or a list of strings has a placeholder. The fields of an
// object are left to their own rules.
func isPlainPlaceholder(value any) bool {
	text := textOf(value)
	return !strings.Contains(text, `{"`) && hasPlaceholder(text)
}

// hashes matches ##NAME## or a single ##. Between two words, as in a##b##c, the hashes are separators.
var hashes = lazy.Regexp(`\B##\w+##|##\w+##\B|##`)

// separateItems replaces each separator in text with a space, and keeps placeholders intact.
func separateItems(text, separator string) string {
	if separator != "##" {
		return strings.ReplaceAll(text, separator, " ")
	}
	return hashes().ReplaceAllStringFunc(text, func(match string) string {
		if match == separator {
			return " "
		}
		return match
	})
}

// errPlaceholder is wrapped by all errors about placeholders.
var errPlaceholder = errors.New("is a placeholder")

// literalRequired returns the error for a placeholder that cannot become a variable.
func literalRequired(text string) error {
	return fmt.Errorf("%.80s %w; write the actual value", text, errPlaceholder)
}

// resolve returns text with its placeholders converted to variables. It fails if that is not enabled,
// or if a placeholder is an expression rather than a name.
func (o *Object) resolve(text string) (string, error) {
	if !hasPlaceholder(text) {
		return text, nil
	}
	if template().MatchString(namedPlaceholder().ReplaceAllString(text, "x")) {
		return "", literalRequired(text)
	}
	if !o.options.Placeholders {
		return "", fmt.Errorf("%.80s %w; write the actual value, or use --placeholders", text, errPlaceholder)
	}
	return namedPlaceholder().ReplaceAllStringFunc(text, func(match string) string {
		name := variableName(match)
		if store.SecretKey(name) {
			name += "_VALUE" // a values file rejects names that look like secrets
		}
		return "${" + name + "}"
	}), nil
}

// variableName returns the name in a match of namedPlaceholder, with _ in place of dots and dashes.
func variableName(match string) string {
	groups := namedPlaceholder().FindStringSubmatch(match)
	return nonAlphanumeric().ReplaceAllString(cmp.Or(groups[1:]...), "_")
}

// resolveAll resolves or removes every placeholder that is still in the manifest, wherever it came from.
func (o *Object) resolveAll() {
	for _, field := range sortedKeys(o.target) {
		if slices.Contains(essentialFields, field) {
			continue // a placeholder there rejects the object
		}
		o.target[field] = o.resolveValue(field, o.target[field])
		if o.target[field] == nil {
			delete(o.target, field)
		}
	}
}

// resolveValue returns a copy of value with its placeholders resolved. It omits the parts that cannot be.
func (o *Object) resolveValue(field string, value any) any {
	switch v := value.(type) {
	case string:
		text, err := o.resolve(v)
		if err != nil && store.SecretKey(field) {
			err = fmt.Errorf("the value %w, and is not shown because it may contain a secret", errPlaceholder)
		}
		if err != nil {
			o.note(field, NotImported, lossSeverity(field, rules.Breaking), "%v", err)
			return nil
		}
		return text
	case []any:
		list := []any{}
		for _, item := range v {
			if resolved := o.resolveValue(field, item); resolved != nil || item == nil {
				list = append(list, resolved)
			}
		}
		return list
	case map[string]any:
		object := map[string]any{}
		for _, key := range sortedKeys(v) {
			if hasPlaceholder(key) {
				o.note(field, NotImported, rules.Breaking, "the name %v", literalRequired(key))
				continue
			}
			if resolved := o.resolveValue(field+"."+key, v[key]); resolved != nil || v[key] == nil {
				object[key] = resolved
			}
		}
		return object
	}
	return value // addItem has already resolved the items of a []string
}

// withSamples returns the manifest's fields with sample values in place of variables, for validation.
func (o *Object) withSamples() map[string]any {
	values := maps.Clone(o.target)
	for field, value := range values {
		switch v := value.(type) {
		case string:
			if spec, _ := fields.Lookup(o.Ref.Kind, field); spec.Type == store.TypeString {
				values[field] = sample(field, v)
			} else if variable().MatchString(v) {
				delete(values, field)
			}
		case []string:
			list := make([]string, len(v))
			for i, item := range v {
				list[i] = sample(field, item)
			}
			values[field] = list
		}
	}
	return values
}

var (
	urlField     = lazy.Regexp(`_uris?$|_origins$|_endpoint$|^issuer$`)
	portVariable = lazy.Regexp(`:\$\{\w+\}`)
)

// sample replaces the variables in text with values that are plausible for the field.
func sample(field, text string) string {
	if !strings.Contains(text, "${") || slices.Contains(essentialFields, field) {
		return text
	}
	if urlField().MatchString(field) {
		text = portVariable().ReplaceAllString(text, ":1")
		if strings.HasPrefix(text, "${") && !strings.Contains(text, "://") {
			text = "https://" + text
		}
	}
	return variable().ReplaceAllStringFunc(text, func(name string) string { return strings.ToLower(hostLabel(name)) })
}

// Variables returns the sorted names of the variables that the manifests use.
func (r *Result) Variables() []string {
	names := map[string]bool{}
	for _, o := range r.Objects {
		for _, match := range variable().FindAllSubmatch(o.Manifest, -1) {
			names[string(match[1])] = true
		}
	}
	return sortedKeys(names)
}
