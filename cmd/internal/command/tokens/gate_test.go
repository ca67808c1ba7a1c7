package tokens

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// saveCertificate returns the path of a file with a certificate and its key.
func saveCertificate(t *testing.T, notAfter time.Time) string {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{NotAfter: notAfter}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "tls.pem")
	content := slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestGateWarnsOfAnExpiredCertificate(t *testing.T) {
	notAfter := time.Date(2030, time.March, 1, 0, 0, 0, 0, time.UTC)
	path := saveCertificate(t, notAfter)
	for _, test := range []struct {
		name string
		now  time.Time
		want []string
	}{
		{name: "valid", now: notAfter.Add(-time.Hour)},
		{
			name: "expired", now: notAfter.Add(time.Hour),
			want: []string{"the certificate in --tls-cert-file expired on 2030-03-01T00:00:00Z; renew it"},
		},
	} {
		env := &cli.Env{Now: func() time.Time { return test.now }}
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		env.AddFlags(flags)
		if err := flags.Set("tenant", "acme"); err != nil {
			t.Fatal(err)
		}
		f := gateOptions{
			listen:      "127.0.0.1:0",
			resource:    "https://ledger.acme.example",
			streamGrace: defaultStreamGrace,
			certFile:    path,
			keyFile:     path,
		}
		_, warnings, err := f.serverConfig(env)
		if err != nil {
			t.Fatalf("%s: serverConfig() = %v, want no error", test.name, err)
		}
		if !slices.Equal(warnings, test.want) {
			t.Errorf("%s: the warnings are %q, want %q", test.name, warnings, test.want)
		}
	}
}

func TestGateWarnsOfAnUnusableCAFile(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "ca.pem")
	for _, test := range []struct {
		name, to, caFile string
		warnings         int
	}{
		{"missing", "https://127.0.0.1:3000", missing, 1},
		{"valid", "https://127.0.0.1:3000", saveCertificate(t, time.Now().Add(time.Hour)), 0},
		{"unset", "https://127.0.0.1:3000", "", 0},
		{"not needed", "http://127.0.0.1:3000", missing, 0},
	} {
		t.Setenv("SSL_CERT_FILE", test.caFile)
		env := new(cli.Env)
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		env.AddFlags(flags)
		require.NoError(t, flags.Set("tenant", "acme"))
		f := gateOptions{listen: "127.0.0.1:0", resource: "https://ledger.acme.example", streamGrace: defaultStreamGrace, to: test.to}

		_, warnings, err := f.serverConfig(env)
		require.NoError(t, err, test.name)
		require.Len(t, warnings, test.warnings, test.name)
		for _, warning := range warnings {
			require.Contains(t, warning, "SSL_CERT_FILE is ignored", test.name)
		}
	}
}

func TestGateRefusesABlankScope(t *testing.T) {
	configure := func(scopes ...string) error {
		env := new(cli.Env)
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		env.AddFlags(flags)
		require.NoError(t, flags.Set("tenant", "acme"))
		f := gateOptions{listen: "127.0.0.1:0", resource: "https://ledger.acme.example", streamGrace: defaultStreamGrace, scopes: scopes}
		_, _, err := f.serverConfig(env)
		return err
	}
	require.NoError(t, configure())
	require.NoError(t, configure("read,write"))
	require.ErrorContains(t, configure("read,"), "--scope has a blank item")

	t.Setenv("CPCTL_SCOPE", "")
	require.ErrorContains(t, configure(), "CPCTL_SCOPE is blank")
	require.NoError(t, configure("read"), "the flag takes precedence")
}
