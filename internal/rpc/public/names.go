package public

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// sharedFields lists the fields that have the same name in a registration request and a client
// document.
var sharedFields = store.RegistrationFields()

// defaultedFields lists the fields for which an empty value selects the default. Some libraries send
// empty values for the fields that an application has not set.
var defaultedFields = []string{"grant_types", "response_types", "token_endpoint_auth_method", "application_type"}

// Two kinds of field are stored differently in a document: the space-separated "scope" becomes the
// list "scopes", and fields with a language tag, such as "client_name#ja", go under "localized".
const (
	scopeName     = "scope"
	scopesName    = "scopes"
	localizedName = "localized"
)

// jsonObject holds the fields of a JSON object.
type jsonObject = map[string]json.RawMessage

// null resets a field when it appears in a patch.
var null = json.RawMessage("null")

// patchOf converts the fields of a registration request, except scope, to a client patch.
func patchOf(sent jsonObject) jsonObject {
	patch, localized := jsonObject{}, jsonObject{}
	for name, value := range sent {
		switch {
		case string(value) == "null":
		case isEmpty(value) && slices.Contains(defaultedFields, name):
		case slices.Contains(sharedFields, name):
			patch[name] = value
		case strings.Contains(name, "#"):
			localized[name] = value
		}
	}
	if len(localized) > 0 {
		patch[localizedName] = encode(localized)
	}
	return patch
}

// replacementPatch extends patch to reset every registration field that it omits, because an update
// replaces the whole registration (RFC 7592 section 2.2).
func replacementPatch(patch jsonObject, client *store.Client) jsonObject {
	all := jsonObject{}
	for _, name := range sharedFields {
		all[name] = null
	}
	maps.Copy(all, patch)

	localized := jsonObject{}
	for name := range client.Localized {
		localized[name] = null
	}
	if patch[localizedName] != nil {
		_ = json.Unmarshal(patch[localizedName], &localized) // encoded by patchOf, so it is valid
	}
	all[localizedName] = encode(localized)
	return all
}

// metadataOf converts a client document to RFC 7591 client metadata, omitting empty fields.
func metadataOf(doc []byte) (jsonObject, error) {
	var stored jsonObject
	if err := json.Unmarshal(doc, &stored); err != nil {
		return nil, err
	}

	fields := jsonObject{}
	for _, name := range sharedFields {
		if value := stored[name]; !isEmpty(value) {
			fields[name] = value
		}
	}

	var scopes []string
	if err := json.Unmarshal(stored[scopesName], &scopes); err != nil {
		return nil, err
	}
	fields[scopeName] = encode(strings.Join(scopes, " "))
	if stored[localizedName] != nil {
		return fields, json.Unmarshal(stored[localizedName], &fields)
	}
	return fields, nil
}

// requestFieldName converts a field path in a client document to the field's name in a registration
// request.
func requestFieldName(path string) string {
	if rest, found := strings.CutPrefix(path, scopesName); found {
		return scopeName + rest
	}
	return strings.TrimPrefix(path, localizedName+".")
}

// isEmpty reports whether a JSON value is missing, null, an empty string or an empty list.
func isEmpty(value json.RawMessage) bool {
	return slices.Contains([]string{"", "null", `""`, "[]"}, string(store.AppendCompact(nil, value)))
}

// encode returns v as JSON. v must be a value that cannot fail to encode.
func encode(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}
