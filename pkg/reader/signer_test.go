package reader_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestSigningKeyChecksTheFileOnlyAfterAChangeOrASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.acme()
		w.tenant("other", 1)
		w.keys("other", "theirs", 1)
		w.start("")
		c, _ := cached(w)
		file := filepath.Join(w.dir, "acme.jwk")
		export := func(kid string) {
			thumbprint, _, private, err := pki.GenerateKey("EdDSA")
			w.fatal(err)
			jwk, err := pki.PrivateJWK(thumbprint, "EdDSA", private)
			w.fatal(err)
			w.fatal(os.WriteFile(file, bytes.Replace(jwk, []byte(thumbprint), []byte(kid), 1), 0o600))
		}
		want := func(when, tenant, kid string, wantErr error) {
			t.Helper()
			key, err := c.SigningKey(tenant, file)
			if assert.ErrorIs(t, err, wantErr, when) && err == nil {
				assert.Equal(t, kid, key.KID, when)
			}
		}

		export("k1")
		want("at first", "acme", "k1", nil)
		want("for another tenant", "other", "", reader.ErrNotReady)
		w.fatal(os.Remove(file))
		want("without the file", "acme", "k1", nil)
		time.Sleep(time.Second)
		want("a second later", "acme", "", fs.ErrNotExist)

		export("k1")
		want("with the file", "acme", "k1", nil)
		w.keys("acme", "second", 2)
		w.publish()
		_, err := c.Keys("acme")
		w.fatal(err)
		want("right after a revocation", "acme", "", reader.ErrNotReady)
		export("second")
		want("with the new file", "acme", "second", nil)
		key, err := c.SigningKey("acme", file)
		w.fatal(err)
		revoked := weak.Make(key)
		w.keys("acme", "third", 3)
		w.publish()
		want("as the first lookup after a revocation", "acme", "", reader.ErrNotReady)
		if runtime.GC(); revoked.Value() != nil {
			t.Error("the cache keeps a private key after its keyset has changed")
		}

		export("third")
		key, err = c.SigningKey("acme", file)
		w.fatal(err)
		unusable := weak.Make(key)
		w.fatal(os.RemoveAll(filepath.Join(w.dir, "data")))
		time.Sleep(time.Second)
		want("without the published files", "acme", "", reader.ErrNotReady)
		if runtime.GC(); unusable.Value() != nil {
			t.Error("the cache keeps a private key after the published files were removed")
		}
		runtime.KeepAlive(c)
	})
}

func TestSigningKeyMustBeAllowedToSign(t *testing.T) {
	kid, _, private, err := pki.GenerateKey("EdDSA")
	if err != nil {
		t.Fatal(err)
	}
	jwk, err := pki.PrivateJWK(kid, "EdDSA", private)
	if err != nil {
		t.Fatal(err)
	}
	rotated := func(state string, ago time.Duration) []store.Key {
		return []store.Key{
			{KID: "other", State: "active"},
			{KID: kid, State: state, RetiringAt: store.TimeOf(time.Now().Add(-ago))},
		}
	}
	active := []store.Key{{KID: kid, State: "active"}}
	for _, tt := range []struct {
		name string
		keys []store.Key
		file []byte
		want string
	}{
		{"active", active, jwk, "<nil>"},
		{"retiring within jwks_max_age", rotated("retiring", time.Minute), jwk, "<nil>"},
		{"retiring after jwks_max_age", rotated("retiring", 61*time.Minute), jwk, "is outdated"},
		{"revoked", rotated("revoked", 0), jwk, "is outdated"},
		{"next", rotated("next", 0), jwk, "is outdated"},
		{"no active key", rotated("revoked", 0)[1:], jwk, "has no signing key"},
		{"no keyset", nil, jwk, "has no signing key"},
		{"no file", active, nil, "is missing"},
		{"truncated file", active, jwk[:20], "is unreadable"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.tenant("acme", 1)
			if tt.keys != nil {
				w.load(store.KeysetPath("acme"), &store.Keyset{Kind: "keyset", Tenant: "acme", Keys: tt.keys})
			}
			w.start("")
			file := filepath.Join(w.dir, "acme.jwk")
			if tt.file != nil {
				w.fatal(os.WriteFile(file, tt.file, 0o600))
			}
			if _, err := reader.NewCache(w.reader()).SigningKey("acme", file); !strings.Contains(fmt.Sprint(err), tt.want) {
				t.Errorf("SigningKey = %v, want %s", err, tt.want)
			}
		})
	}
}
