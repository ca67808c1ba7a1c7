package reader_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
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
			if !errors.Is(err, wantErr) || (err == nil && key.KID != kid) {
				t.Errorf("%s: got %v, %v; want %q, %v", when, key, err, kid, wantErr)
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
