package keys

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

func TestImportSkipsUnusableKeysInAJWKS(t *testing.T) {
	const (
		public   = `"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"` // RFC 8037 appendix A.2
		usable   = `{"kid":"good",` + public + `}`
		unusable = `{"kid":"hmac","kty":"oct","k":"c2VjcmV0c2VjcmV0"}, {"kid":"new","kty":"AKP"}, {"kid":"enc","use":"enc",` + public + `},` +
			`{"kid":"wrap","key_ops":["wrapKey"],` + public + `}, {"kid":"ecdh","alg":"ECDH-ES",` + public + `}, {"kty":"RSA","e":"AQAB","n":"sXch"}`
	)
	run := func(keys string, args ...string) (*clitest.World, clitest.Result) {
		w := clitest.NewWorld()
		w.Stdin = `{"keys":[` + keys + `]}`
		return w, w.Run(append([]string{"key", "import", "-", "-t", "acme", "--verify-until", "1d"}, args...)...)
	}

	w, r := run(unusable + "," + usable)
	require.Len(t, w.Requests, 1, r.Err)
	assert.Equal(t, "good", w.Requests[0].KID)
	assert.Equal(t, 6, strings.Count(r.Err, "skipped key "), r.Err)
	assert.NotContains(t, r.Err, "c2VjcmV0")

	// The remaining key must not be imported under the kid of a skipped one.
	w, r = run(unusable+","+usable, "--kid", "enc")
	assert.Empty(t, w.Requests)
	assert.Equal(t, 2, r.Code, r.Err)
	assert.Contains(t, r.Err, "encryption key")
	if _, r = run(unusable); r.Code != 2 || !strings.Contains(r.Err, "no signing key found") {
		t.Errorf("no usable key: exit code %d: %s", r.Code, r.Err)
	}
}
