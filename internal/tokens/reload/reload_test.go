package reload

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSizeLimitAppliesAtStartupAndOnAReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(strings.Repeat("#", MaxSize)), 0o600); err != nil {
		t.Fatal(err)
	}
	size := func(contents [][]byte) (int, error) { return len(contents[0]), nil }
	value, err := New(size, path)
	if err != nil {
		t.Fatal(err)
	}

	if err := os.Truncate(path, 2<<30); err != nil { // the file is sparse
		t.Fatal(err)
	}
	if _, err := New(size, path); err == nil || !strings.Contains(err.Error(), "file is larger than 1 MiB") {
		t.Errorf("got %v", err)
	}
	value.checked = time.Time{}
	if got := value.Get(); got != MaxSize {
		t.Errorf("after a reload, the value is %d", got)
	}
}

// A file that is saved in place is empty for a moment. One that stays empty takes effect.
func TestValueIgnoresABrieflyEmptyFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "file")
		save := func(content string) {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(path, time.Now(), time.Now()); err != nil { // the clock is simulated
				t.Fatal(err)
			}
		}
		save("")
		value, err := New(func(contents [][]byte) (string, error) { return "<" + string(contents[0]) + ">", nil }, path)
		if err != nil {
			t.Fatal(err)
		}
		check := func(when, want string) {
			if got := value.Get(); got != want {
				t.Errorf("%s: Get() = %q, want %q", when, got, want)
			}
			time.Sleep(interval)
		}
		check("empty at the start", "<>")
		save("a")
		check("just saved", "<a>")
		save("")
		check("just truncated", "<a>")
		check("still empty", "<>")
	})
}

func TestCertificateErrorNamesDER(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tls.der")
	sequence := "\x30\x82\x01\x00" + strings.Repeat("\xff", 256)
	for content, want := range map[string]string{
		sequence:            "DER format instead of PEM",
		sequence + sequence: "DER format instead of PEM",
		sequence[:100]:      "may be binary",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Certificate(path, path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Certificate(%d bytes) = %v, want %q", len(content), err, want)
		}
	}
}

func TestCertificateHasAllOfAJoinedChainAndSurvivesDamage(t *testing.T) {
	_, signer, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), signer.Public(), signer)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(signer)
	require.NoError(t, err)
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))

	path := filepath.Join(t.TempDir(), "tls.pem")
	require.NoError(t, os.WriteFile(path, []byte(key+cert+"\ufeff"+strings.TrimSpace(cert)+cert), 0o600))
	value, err := Certificate(path, path)
	require.NoError(t, err)
	assert.Len(t, value.Get().Certificate, 3)

	require.NoError(t, os.WriteFile(path, []byte(key+cert+cert[:100]), 0o600))
	_, err = Certificate(path, path)
	assert.ErrorContains(t, err, "tls.pem has a damaged PEM block")
	value.checked = time.Time{}
	assert.Len(t, value.Get().Certificate, 3, "after a reload")
}
