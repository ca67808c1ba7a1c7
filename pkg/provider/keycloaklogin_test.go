package provider

import (
	"encoding/json"
	"slices"
	"testing"
	"unicode/utf8"
)

func TestEssentialACR(t *testing.T) {
	for acr, want := range map[string][]string{
		`{"essential":true,"values":["gold","two words"]}`: {"gold", "two words"},
		`{"essential":true,"value":"gold","values":null}`:  {"gold"},
		`{"essential":"true","values":"gold"}`:             {"gold"},
		`{"essential":true,"values":[2]}`:                  {"2"},
		`{"essential":true,"value":{}}`:                    {""}, // no login satisfies this
		`{"essential":true,"values":[]}`:                   nil,
		`{"essential":true}`:                               nil,
		`{"essential":false,"value":"gold"}`:               nil,
		`{"value":"gold"}`:                                 nil,
		`null`:                                             nil,
		`{`:                                                nil,
	} {
		got, essential := requestedACR(`{"userinfo":7,"id_token":{"email":null,"acr":` + acr + `}}`)
		if !essential {
			got = nil
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", acr, got, want)
		}
	}
}

// A required level is satisfied only by itself, whatever else the parameter requests.
func FuzzEssentialACR(f *testing.F) {
	f.Add("gold", "gold", `{"essential":true}`)
	f.Add("gold", "Gold", `[1e999]`)
	f.Add("", "", `null`)
	f.Fuzz(func(t *testing.T, required, actual, other string) {
		requestedACR(other)
		encoded, err := json.Marshal(map[string]any{"id_token": map[string]any{
			"acr": map[string]any{"essential": true, "value": required}, "email": json.RawMessage(other),
		}})
		if err != nil || !utf8.ValidString(required) {
			t.Skip()
		}
		var request authRequest
		request.ACRValues, request.ACREssential = requestedACR(string(encoded))
		if got, want := request.allowsACR(actual), actual != "" && actual == required; got != want {
			t.Errorf("%s allows %q: got %t, want %t", encoded, actual, got, want)
		}
	})
}
