package gate

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/reader"
)

// testKey is fixed, so that the fuzzer's corpus stays valid.
var testKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

var testKeys = &keySet{keys: []jose.JSONWebKey{{Key: testKey.Public(), KeyID: "k1", Algorithm: "EdDSA"}}}

func signed(t testing.TB, header map[jose.HeaderKey]any, payload string) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: testKey}, &jose.SignerOptions{ExtraHeaders: header})
	if err != nil {
		t.Fatal(err)
	}
	jws, _ := signer.Sign([]byte(payload))
	token, _ := jws.CompactSerialize()
	return token
}

var gatedHeader = map[jose.HeaderKey]any{"kid": "k1", "typ": "at+jwt", "cpctl": 1}

var chainHeader = map[jose.HeaderKey]any{"kid": "k1", "typ": "at+jwt", "cpctl": 2}

const stamped = `{"sub":"batch","cpctl":{"uid":"u"}}`

func TestVerifyRecognizesATokenByItsClaims(t *testing.T) {
	typed, untyped := map[jose.HeaderKey]any{"kid": "k1", "typ": "at+jwt"}, map[jose.HeaderKey]any{"kid": "k1", "typ": "JWT"}
	valid := signed(t, gatedHeader, stamped)
	parts := strings.Split(valid, ".")
	for token, want := range map[string]error{
		valid:                        nil,
		signed(t, gatedHeader, `{}`): errNotGated,
		signed(t, gatedHeader, `{"CPCTL":{"uid":"u"}}`):                      errNotGated,
		signed(t, typed, stamped):                                            nil,
		signed(t, untyped, stamped):                                          nil, // Keycloak mode
		signed(t, untyped, `{"sub":"ana"}`):                                  errIDToken,
		signed(t, typed, `{"cpctl":{},"cpctl_chain":[{}]}`):                  errMalformed,
		signed(t, typed, `{"cpctl_chain":[{},{}]}`):                          errNotGated,
		signed(t, typed, `{"cpctl":{},"cpctl_chain":[{},{}]}`):               nil,
		signed(t, typed, `{"cpctl":{},"cpctl_chain":"text"}`):                errNotGated,
		signed(t, map[jose.HeaderKey]any{"kid": "k1", "typ": []int{}}, `{}`): errIDToken,
		signed(t, map[jose.HeaderKey]any{"kid": "k2", "cpctl": 1}, stamped):  errSignature,
		parts[0] + ".e30." + parts[2]:                                        errSignature,
		"eyJhbGciOiJub25lIiwiY3BjdGwiOjF9." + parts[1] + ".":                 errMalformed, // alg is none
		"a.b.c.d.e": errOpaque,
		"junk":      errMalformed,
	} {
		if _, err := testKeys.verify(token); err != want {
			t.Errorf("%s: got %v, want %v", token, err, want)
		}
	}
}

func TestTokenHasOnlyAVerifiedAddress(t *testing.T) {
	for claims, want := range map[string]string{
		`"email":"a@x","email_verified":true`: "a@x", `"email":"a@x","email_verified":false`: "", `"email":"a@x"`: "", `"email":["a@x"],"email_verified":true`: "",
	} {
		if token, err := testKeys.verify(signed(t, gatedHeader, `{"cpctl":{},`+claims+`}`)); err != nil || token.Email != want {
			t.Errorf("%s: got %+v, %v; want the email %q", claims, token, err, want)
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	c, gates := NewCache(10_000), []*Gate{{}, {}}
	for i := range 200 {
		c.put(gates[i%2], strings.Repeat("x", i), &verdict{signedToken: new(signedToken)})
		c.put(gates[i%2], strings.Repeat("x", i), &verdict{signedToken: new(signedToken), used: make([]document, i%5)})
	}
	var size int
	for key, v := range c.verdicts {
		size += footprint(key.token, v)
	}
	largest := footprint(strings.Repeat("x", 199), &verdict{signedToken: new(signedToken), used: make([]document, 4)})
	assert.Equal(t, size, c.size, "the size that the cache counts")
	assert.LessOrEqual(t, size, 10_000, "the size of the cache")
	assert.Greater(t, size, 10_000-largest, "the cache evicted more than necessary")
}

// The limit is about memory, and a short token takes several times its length.
func TestCacheSizeLimitsTheHeap(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	const limit = 2 << 20
	for _, factsLength := range []int{0, 120, 2000} {
		payload := `{"iss":"https://id.acme.example","sub":"batch","aud":["https://api.example"],"client_id":"batch","scope":"orders",` +
			`"jti":"0123456789abcdefghijkl","cpctl":{"uid":"0123456789abcdef0123456789abcdef","facts":"` + strings.Repeat("A", factsLength) + `"}}`
		text := signed(t, gatedHeader, payload)
		before := heap()
		g, _ := New(nil, Options{Tenant: "acme", Resource: "https://api.example", CacheSize: limit})
		for i := range 2 * limit / len(text) {
			token, err := testKeys.parseClaims([]byte(payload), false)
			if err != nil {
				t.Fatal(err)
			}
			v := &verdict{signedToken: token, used: make([]document, 2)}
			v.confirmed.Store(new(reader.Marker))
			g.options.Cache.put(g, fmt.Sprint(text, i), v)
		}
		if used := heap() - before; used > limit*5/4 || used < limit/2 {
			t.Errorf("tokens of %d bytes take %d bytes, want about %d", len(text), used, limit)
		}
		runtime.KeepAlive(g)
	}
}

func FuzzVerify(f *testing.F) {
	f.Add(signed(f, gatedHeader, stamped), []byte(stamped))
	f.Add("a.b.c", []byte(`{"cpctl":{"facts":"AAAA"},"aud":"x","email":7}`))
	f.Add("", []byte(`{"cpctl":{},"cpctl_chain":[{"client":"app","aud":["x"],"facts":"AAAA"},{}]}`))
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		token, err := testKeys.verify(text)
		if err == nil {
			assert.Equal(t, "batch", token.Subject)
		} else {
			assert.ErrorIs(t, err, ErrInvalid)
		}
		if _, err := testKeys.parseClaims(payload, len(text)%2 == 0); err != nil && !errors.Is(err, ErrInvalid) {
			t.Error(err)
		}
	})
}

func TestVerifyUsesAKeyOnlyWithItsAlgorithm(t *testing.T) {
	key := testKeys.keys[0]
	key.Algorithm = "ES256"
	keys := &keySet{keys: []jose.JSONWebKey{key}}
	if _, err := keys.verify(signed(t, gatedHeader, stamped)); err != errSignature {
		t.Errorf("got %v, want %v", err, errSignature)
	}
}

func TestVerifyRefusesAClaimOfTheWrongType(t *testing.T) {
	for payload, want := range map[string]error{
		`{"cpctl":{},"cpctl_chain":[{},{}],"nbf":"soon"}`: errNotGated,
		`{"cpctl":{},"cpctl_chain":[{},{},{"aud":7}]}`:    errNotGated,
	} {
		if _, err := testKeys.verify(signed(t, chainHeader, payload)); err != want {
			t.Errorf("%s: got %v, want %v", payload, err, want)
		}
	}
}

func TestTokenListsItsEarlierClients(t *testing.T) {
	const payload = `{"cpctl":{},"cpctl_chain":[{"client":"web"},{"client":"shop"},{"client":"stock"}]}`
	if token, err := testKeys.verify(signed(t, chainHeader, payload)); err != nil || token.EarlierClients != "web shop" {
		t.Errorf("got %+v, %v, want the earlier clients web and shop", token, err)
	}
}
