package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// set converts a source value to the type of a manifest field and stores it. It describes any loss in n.
func (o *Object) set(field string, n *Note, value any) {
	n.target = field
	spec, _ := fields.Lookup(o.Ref.Kind, field)
	if list, isList := value.([]any); isList && !spec.List && field != "jwks" {
		value = "" // a field with a single value takes the first item
		if len(list) > 0 {
			value = list[0]
		}
	}

	switch number := numberOf(value); {
	case field == "client_secret":
		o.setSecret(n, textOf(value))
	case field == "jwks":
		o.setKeys(n, value)
	case spec.List:
		o.addItems(field, n, words(value))
	case spec.Type == store.TypeBoolean:
		o.target[field] = isOn(value) || o.target[field] == true
	case spec.Type == store.TypeDuration:
		o.setLifetime(field, n, value)
	case spec.Type == store.TypeInteger && json.Valid([]byte(number)):
		o.target[field] = json.Number(number)
	case spec.Type == store.TypeString:
		o.setString(spec, n, textOf(value))
	default:
		o.target[field] = value
	}
}

func (o *Object) setString(spec fields.Field, n *Note, text string) {
	field := spec.Path
	unsignedIDToken := field == "id_token_signed_response_alg" && text == "none"
	signedWithSecret := strings.HasSuffix(field, "_signed_response_alg") && strings.HasPrefix(text, "HS")
	noAlgorithm := strings.HasSuffix(field, "_alg") && text == "none"
	switch {
	case unsignedIDToken || signedWithSecret:
		n.set(Changed, rules.Breaking, "now signed with the tenant's key; the application must accept its algorithm")
	case noAlgorithm || text == "" || text == "any": // Keycloak writes "any" for an unset algorithm
		return
	case o.isKeycloakMessageKey(field, text):
		n.set(NotImported, rules.Minor, "%s refers to a text in Keycloak's theme", text)
	case hasPlaceholder(text) && field != "client_id": // such an ID rejects the client later
		o.setVariable(spec, n, text)
	case field == "default_language":
		o.target[field] = strings.ReplaceAll(text, "_", "-")
	default:
		o.target[field] = text
	}
}

// setVariable sets a string that has a placeholder.
func (o *Object) setVariable(spec fields.Field, n *Note, text string) {
	resolved, err := o.resolve(text)
	if spec.Values != nil || spec.Path == "name" { // other fields or the file name depend on the value
		err = literalRequired(text)
	}
	if err != nil {
		n.set(NotImported, rules.Breaking, "%v", err)
		return
	}
	o.target[spec.Path] = resolved
}

// addItems adds source items to a list, and explains in n which of them are not imported.
func (o *Object) addItems(field string, n *Note, items []string) {
	var problems []string
	severity := rules.Breaking
	if field == "post_logout_redirect_uris" {
		severity = rules.Notice // users can still log in
	}
	done := map[string]bool{} // an item such as "+" can expand to many, so skip repetitions
	for _, item := range items {
		if done[item] {
			continue
		}
		done[item] = true
		if err := o.addItem(field, item); err != nil {
			problems = append(problems, err.Error())
			if errors.Is(err, errPlaceholder) {
				severity = rules.Breaking
			}
		}
	}
	if len(problems) > 0 {
		if n.Outcome == NotImported { // from an earlier call for the same source field
			problems = slices.Insert(problems, 0, n.Detail)
		}
		n.set(NotImported, severity, "%s", strings.Join(slices.Compact(problems), "; "))
	}
}

// addItem adds a source item to a list, or returns the reason why it is not imported.
func (o *Object) addItem(field, item string) error {
	switch {
	case hasPlaceholder(item):
		return o.addVariable(field, item)
	case field == "grant_types":
		return o.addGrant(item)
	case strings.HasSuffix(field, "scopes"):
		return o.addScopeName(field, item)
	case item == "+":
		return o.addRedirectURIsTo(field)
	case field == "allowed_cors_origins":
		return o.addOrigin(item)
	}
	o.add(field, item)
	return nil
}

// addVariable adds an item that has a placeholder.
func (o *Object) addVariable(field, item string) error {
	if field == "grant_types" || field == "claims" || strings.HasSuffix(field, "scopes") { // other objects depend on the value
		return literalRequired(item)
	}
	resolved, err := o.resolve(item)
	switch {
	case err != nil && field == "redirect_uris":
		resolved = item // finishRedirects reports it
	case err != nil:
		return err
	case field == "allowed_cors_origins":
		resolved = originPrefix().FindString(resolved)
	}
	o.add(field, resolved)
	return nil
}

// originPrefix matches a URL up to its path. Unlike originOf, it accepts variables.
var originPrefix = lazy.Regexp(`^(?:[^/]*//)?[^/?#]*`)

func (o *Object) addScopeName(field, name string) error {
	if field == "scopes" && slices.Contains(strings.Split(name, "."), "*") {
		return fmt.Errorf("%s is a wildcard; list the scopes that the client requests", name)
	}
	if err := store.CheckScopeName(name); err != nil {
		return err
	}
	o.add(field, name)
	return nil
}

func (o *Object) addOrigin(uri string) error {
	if uri == "*" {
		return fmt.Errorf("%s allows every site; list the origins instead", uri)
	}
	origin := originOf(uri)
	if origin == "" {
		return fmt.Errorf("%s is not an origin", uri)
	}
	o.add("allowed_cors_origins", origin)
	return nil
}

// addRedirectURIsTo expands "+", which is Keycloak's notation for all redirect URIs or their origins.
func (o *Object) addRedirectURIsTo(field string) (err error) {
	for _, uri := range o.list("redirect_uris") {
		if hasPlaceholder(uri) {
			// A placeholder for a whole URI probably includes a path, so it cannot serve as an origin.
			originUnknown := field == "allowed_cors_origins" && !strings.Contains(uri, "/")
			if originUnknown || strings.Contains(uri, "*") || o.addVariable(field, uri) != nil {
				err = fmt.Errorf("the redirect URIs with placeholders applied here too; add the actual values to %s", field)
			}
			continue
		}
		if field == "allowed_cors_origins" {
			uri = originOf(uri)
		}
		if strings.Contains(uri, "*") {
			err = fmt.Errorf("the wildcard redirect URIs applied here too; add exact ones to %s", field)
		} else if uri != "" {
			o.add(field, uri)
		}
	}
	return err
}

// originOf returns the origin of an http or https URL, or "" for anything else.
func originOf(uri string) string {
	u, err := url.Parse(strings.TrimRight(uri, "*"))
	if err != nil || u.Host == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return ""
	}
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

// list returns the items of a manifest field.
func (o *Object) list(field string) []string {
	items, _ := o.target[field].([]string)
	return items
}

// add appends the items that a list does not have yet.
func (o *Object) add(field string, items ...string) {
	index := o.indexOf(field)
	for _, item := range items {
		if !index.has[item] {
			index.has[item] = true
			index.list = append(index.list, item)
		}
	}
	o.target[field] = index.list
}

// remove deletes the items of a list that match one of the patterns.
func (o *Object) remove(field string, patterns ...string) {
	if list := o.list(field); list != nil {
		o.target[field] = slices.DeleteFunc(list, func(item string) bool { return matchesAny(patterns, item) })
	}
}

// listIndex is a list with the set of its items, so that adding an item takes constant time.
type listIndex struct {
	list []string
	has  map[string]bool
}

// indexOf returns the index of a list. It builds a new one if the list was replaced or
// shortened since the last call.
func (o *Object) indexOf(field string) *listIndex {
	list, index := o.list(field), o.indexes[field]
	sameLength := index != nil && len(list) == len(index.list)
	if sameLength && (len(list) == 0 || &list[0] == &index.list[0]) {
		return index
	}

	index = &listIndex{append([]string{}, list...), map[string]bool{}} // not nil, so that an empty list is written
	for _, item := range list {
		index.has[item] = true
	}
	if o.indexes == nil {
		o.indexes = map[string]*listIndex{}
	}
	o.indexes[field] = index
	return index
}

// writeManifest encodes the manifest, with its fields in the usual order of a document.
func (o *Object) writeManifest() {
	if o.Rejected != "" {
		o.Manifest, o.Disabled, o.NeedsSecret, o.SecretEnv = nil, false, false, ""
		return
	}
	o.Manifest = encodeManifest(o.Ref.Kind, o.target)
}

// sampleManifest returns the manifest with sample values in place of its variables.
func (o *Object) sampleManifest() json.RawMessage {
	if !o.options.Placeholders {
		return o.Manifest
	}
	return encodeManifest(o.Ref.Kind, o.withSamples())
}

func encodeManifest(kind string, values map[string]any) json.RawMessage {
	children := map[string][]string{} // the encoded fields, by the path of their parent

	// Going backward visits the fields of an object before the object itself.
	for _, spec := range slices.Backward(fields.Of(kind)) {
		if values[spec.Path] == nil && children[spec.Path] == nil {
			continue
		}
		text := string(encode(values[spec.Path]))
		if children[spec.Path] != nil {
			text = "{" + strings.Join(children[spec.Path], ",") + "}"
		}

		// Other values are written even if they equal cpctl's default, to show what the source had.
		unremarkable := spec.Path == "enabled" || strings.HasSuffix(spec.Path, "_allowed") || text == `"active"` || !isOn(text)
		if text == "null" || (unremarkable && text == string(spec.Default)) {
			continue
		}
		dot := strings.LastIndexByte(spec.Path, '.')
		parent := spec.Path[:max(dot, 0)]
		children[parent] = slices.Insert(children[parent], 0, fmt.Sprintf("%q:%s", spec.Path[dot+1:], text))
	}
	return json.RawMessage("{" + strings.Join(children[""], ",") + "}")
}
