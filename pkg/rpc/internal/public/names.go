package public

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// names are the fields that a registration request and a client document have under the same name.
var names = store.RegistrationFields()

// Two members have another form in a document: "scope" with spaces is the list "scopes", and what has a language, such as
// "client_name#ja", stands in "localized".
const (
	scopeName     = "scope"
	scopesName    = "scopes"
	localizedName = "localized"
)

// members are those of a JSON object.
type members = map[string]json.RawMessage

// null is the value that resets a member of a document.
var null = json.RawMessage("null")

// patchOf returns what a registration gives a document, without its scopes.
func patchOf(sent members) members {
	patch, localized := members{}, members{}
	for name, value := range sent {
		switch {
		case string(value) == "null":
		case slices.Contains(names, name):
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

// replacing returns a patch that resets what it does not name and the document of a client has (RFC 7592 section 2.2).
func replacing(patch members, client *store.Client) members {
	all := members{}
	for _, name := range names {
		all[name] = null
	}
	for name, value := range patch {
		all[name] = value
	}

	localized := members{}
	for name := range client.Localized {
		localized[name] = null
	}
	if patch[localizedName] != nil {
		_ = json.Unmarshal(patch[localizedName], &localized) // patchOf made it
	}
	all[localizedName] = encode(localized)
	return all
}

// metadataOf returns a document as a registration has it, without empty members.
func metadataOf(doc []byte) (members, error) {
	var have members
	if err := json.Unmarshal(doc, &have); err != nil {
		return nil, err
	}

	shown := members{}
	for _, name := range names {
		if value := have[name]; !slices.Contains([]string{"", "null", `""`, "[]"}, string(value)) {
			shown[name] = value
		}
	}

	var scopes []string
	if err := json.Unmarshal(have[scopesName], &scopes); err != nil {
		return nil, err
	}
	shown[scopeName] = encode(strings.Join(scopes, " "))
	if have[localizedName] != nil {
		return shown, json.Unmarshal(have[localizedName], &shown)
	}
	return shown, nil
}

// sentName returns what a registration calls the member of a document at a path.
func sentName(path string) string {
	if rest, found := strings.CutPrefix(path, scopesName); found {
		return scopeName + rest
	}
	return strings.TrimPrefix(path, localizedName+".")
}

// encode returns a value as JSON that has only strings and parsed JSON.
func encode(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}
