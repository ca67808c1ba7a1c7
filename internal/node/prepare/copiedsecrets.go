package prepare

import (
	"bytes"
	"encoding/json"
	"slices"
)

// containsSealed reports whether input contains an encrypted value. Such input is unsafe: a caller
// could copy the ciphertext from another object and have it decrypted for readers who must not see
// it.
func containsSealed(input []byte) bool {
	// Skip decoding for input that cannot contain the key "sealed".
	if !bytes.Contains(input, []byte("ealed")) && !bytes.Contains(input, []byte(`\u`)) {
		return false
	}

	var v any
	d := json.NewDecoder(bytes.NewReader(input))
	d.UseNumber() // settings may hold numbers that no float64 can
	if d.Decode(&v) != nil {
		return false // invalid JSON is rejected later
	}
	return hasSealed(v)
}

// hasSealed reports whether a decoded JSON value has an object named "sealed" anywhere.
func hasSealed(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			_, object := member.(map[string]any)
			if (name == "sealed" && object) || hasSealed(member) {
				return true
			}
		}
	case []any:
		return slices.ContainsFunc(v, hasSealed)
	}

	return false
}
