package jwks

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// keySet returns a JWKS with one key, in which changes replace fields.
func keySet(t testing.TB, key any, changes map[string]any) []byte {
	var fields map[string]any
	text, err := jose.JSONWebKey{Key: key, KeyID: "k1"}.MarshalJSON()
	if err != nil || json.Unmarshal(text, &fields) != nil {
		t.Fatal(err)
	}
	maps.Copy(fields, changes)
	text, _ = json.Marshal(map[string]any{"keys": []any{fields}})
	return text
}

func TestParseSkipsKeysThatCannotVerify(t *testing.T) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	plain := keySet(t, key.Public(), nil)
	for _, c := range []struct {
		text    []byte
		skipped string
	}{
		{plain, ""},
		{[]byte(strings.Replace(string(plain), `","y"`, `=","y"`, 1)), ""},
		{keySet(t, key.Public(), map[string]any{"use": "jwt-svid"}), ""},
		{keySet(t, key.Public(), map[string]any{"use": "x509-svid"}), "its use is"},
		{keySet(t, key.Public(), map[string]any{"use": "enc"}), "its use is"},
		{keySet(t, key.Public(), map[string]any{"kty": "future"}), "it is invalid"},
		{keySet(t, key, nil), "private"},
		{keySet(t, []byte("a shared secret"), nil), "symmetric"},
	} {
		set, err := Parse(c.text)
		require.NoError(t, err, "%s", c.text)
		require.Len(t, set, 1, "%s", c.text)
		require.Equal(t, "k1", set[0].KeyID, "%s", c.text)
		usable := set.Usable()
		if c.skipped != "" {
			assert.Empty(t, usable, "%s", c.text)
			assert.ErrorContains(t, set[0].Skipped, c.skipped, "%s", c.text)
		} else if assert.Len(t, usable, 1, "%s: skipped because of %v", c.text, set[0].Skipped) {
			assert.True(t, key.PublicKey.Equal(usable[0].Key), "%s: got the key %v", c.text, usable[0].Key)
		}
	}
}

func TestParseAcceptsCoordinatesWithoutLeadingZeros(t *testing.T) {
	// The x coordinate of the base point of P-521 starts with a zero byte.
	base := elliptic.P521().Params()
	encode := base64.RawURLEncoding.EncodeToString
	text := `{"keys": [{"kty": "EC", "crv": "P-521", "x": "` + encode(base.Gx.Bytes()) + `", "y": "` + encode(base.Gy.Bytes()) + `"}]}`
	if set, err := Parse([]byte(text)); err != nil || len(set.Usable()) != 1 {
		t.Errorf("got %v and %v", set, err)
	}
}

func FuzzParse(f *testing.F) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	for _, seed := range [][]byte{keySet(f, key, nil), keySet(f, key.Public(), nil), []byte(`{"keys":[null,1,{"kty":"RSA","n":"+/==","e":""}]}`), []byte(`{}`)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		set, _ := Parse(text)
		for _, key := range set.Usable() {
			if !key.IsPublic() {
				t.Errorf("a usable key has the type %T", key.Key)
			}
		}
	})
}
