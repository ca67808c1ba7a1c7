package provider_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// The key file lags behind the revocation, as it does on a mirror.
func TestTokenRequestWaitsForTheKeyAfterARevocation(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"job": confidential(nil)})
	x.start(provider.Options{DisableUseReports: true}) // reports need a real socket
	keyID := func() any { return header(t, x.ok(x.machineToken("job")).get("access_token"))["kid"] }
	path := filepath.Join(testNode.KeyDir(), x.slug+".jwk")
	for _, isDeleted := range []bool{false, true} {
		revoked := keyID()
		oldFile, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		x.cpctl("key", "revoke", "key/"+x.slug+"/"+revoked.(string), "--reason", "leaked", "--yes")
		x.export()
		if err := os.Rename(path, path+".new"); err != nil {
			t.Fatal(err)
		}
		if !isDeleted {
			os.WriteFile(path, oldFile, 0o600)
		}
		synctest.Test(t, func(t *testing.T) {
			time.AfterFunc(100*time.Millisecond, func() { os.Rename(path+".new", path) })
			if keyID() == revoked {
				t.Error("the revoked key signed a token")
			}
		})
	}
}

func TestServiceGetsNoTokenWithoutAKeyFile(t *testing.T) {
	x := newFixture(t, nil, map[string]object{"job": confidential(nil)})
	if err := os.Remove(filepath.Join(testNode.KeyDir(), x.slug+".jwk")); err != nil {
		t.Fatal(err)
	}
	defer x.export()
	x.start(provider.Options{DisableUseReports: true})
	synctest.Test(t, func(*testing.T) {
		x.equal("the error", x.machineToken("job").get("error"), "temporarily_unavailable")
	})
}

func TestNewNeedsExactlyOneSourceOfKeys(t *testing.T) {
	x := newFixture(t, nil, nil)
	fetch := func(string, string) (*reader.SigningKey, error) { return nil, reader.ErrNotFound }
	for name, c := range map[string]struct {
		options provider.Options
		valid   bool
	}{
		"neither":    {},
		"KeyDir":     {provider.Options{KeyDir: "keys"}, true},
		"SigningKey": {provider.Options{SigningKey: fetch}, true},
		"both":       {provider.Options{KeyDir: "keys", SigningKey: fetch}, false},
	} {
		o := c.options
		o.SecretKey, o.Store, o.Pages = [32]byte{1}, provider.NewMemory(), http.NotFoundHandler()
		o.Claims = func(context.Context, string, string) (map[string]any, error) { return nil, provider.ErrNoUser }
		if _, err := provider.New(x.files, o); (err == nil) != c.valid {
			t.Errorf("New with %s = %v, want success: %t", name, err, c.valid)
		}
	}
}
