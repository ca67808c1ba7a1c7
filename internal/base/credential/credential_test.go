package credential

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	id     = "0123456789abcdef"
	random = "q7Xw-0_LmN4pZr8sT1uVyB3cD5eF6gH9iJkKoOaAbC0" // 256 bits
	line   = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg+abc/def01234567"
)

func TestHide(t *testing.T) {
	const begin, end = "-----BEGIN EC PRIVATE KEY-----", "-----END EC PRIVATE KEY-----"
	for text, want := range map[string]string{
		"replaced by cps_" + random + ", today":                      "replaced by cps_[hidden], today",
		"cpctl-token-1:" + id + ":" + random + ":abc:def is missing": "cpctl-token-1:" + id + ":[hidden] is missing",
		"token/" + id + "." + random:                                 "token/" + id + ".[hidden]",
		"cpctl-cluster-key-1:" + random + ":" + id:                   "cpctl-cluster-key-1:[hidden]",
		`{"x": "` + random + `", "d": "` + random + `"}`:             `{"x": "` + random + `", "d": "[hidden]"}`,
		begin + "\n" + line + "\nabc==\n" + end + ": no such file":   begin + "[hidden]" + end + ": no such file",
		begin + " " + line + " abc== " + end:                         begin + "[hidden]" + end,
		begin + "\r\n" + line + "\r\ncut":                            begin + "[hidden]",
	} {
		assert.Equal(t, want, Hide(text))

		quoted, err := json.Marshal(text)
		require.NoError(t, err)
		var got string
		require.NoError(t, json.Unmarshal([]byte(Hide(string(quoted))), &got), "the JSON of %q", text)
		assert.Equal(t, want, got, "in JSON")
	}
}

func TestHideKeepsOtherText(t *testing.T) {
	for _, text := range []string{
		"cps_batch.secret",
		"keys/cpctl-cluster-key-2026",
		"key/acme/" + random,
		"token/" + id,
		strings.Repeat(id, 4) + "." + strings.Repeat(id, 2),
		"expected -----BEGIN PRIVATE KEY----- in the file " + random,
	} {
		assert.Equal(t, text, Hide(text))
	}
}
