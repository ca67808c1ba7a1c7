//go:build integration

package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// A secret in settings is read from a file, is encrypted in the published files, and
// decrypts with cluster.key, even after a rekey.
func TestSettingsSecretIsEncrypted(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	node := c.Nodes[0]
	server := node.Server()
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	opened := func() string {
		t.Helper()
		doc, err := os.ReadFile(filepath.Join(node.Dir, "data/tenants/acme/tenant.json"))
		if err != nil {
			t.Fatal(err)
		}
		keys, err := os.ReadFile(filepath.Join(node.Dir, "cluster.key"))
		if err != nil {
			t.Fatal(err)
		}
		ring, err := pki.ParseKeyring(keys)
		if err != nil {
			t.Fatal(err)
		}
		secrets := store.SettingSecrets(doc)
		if len(secrets) != 1 || strings.Contains(string(doc), "hunter") {
			t.Fatalf("%d secrets are sealed in %s", len(secrets), doc)
		}
		plain, err := ring.Open(secrets[0].Value, "cpctl setting", "acme", "", "smtp", "password")
		if err != nil {
			t.Fatal(err)
		}
		return string(plain)
	}

	write("password", "hunter1\r\n")
	manifest := write("acme.yaml", "kind: tenant\nslug: acme\nsettings:\n  smtp:\n    host: mx.example\n    password: {secret_file: password}\n")
	c.Must(server, "apply", "-f", manifest)
	if got := opened(); got != "hunter1" {
		t.Errorf("the password is %q", got)
	}
	if out := string(c.Must(server, "apply", "-f", manifest).Stdout); !strings.HasPrefix(out, "unchanged") {
		t.Errorf("applied again: %s", out)
	}

	archive := filepath.Join(dir, "before.tgz")
	c.Must(server, "snapshot", "save", archive)
	write("password", "hunter2")
	if out := string(c.Must(server, "apply", "-f", manifest).Stdout); !strings.Contains(out, "settings.smtp.password: secret changed") {
		t.Errorf("with another password: %s", out)
	}
	c.Must(server, "restore", archive, "tenant/acme", "--yes")
	if got := opened(); got != "hunter1" {
		t.Errorf("after the tenant was brought back, the password is %q", got)
	}

	c.Must(server, "cluster", "rekey")
	if got := opened(); got != "hunter1" {
		t.Errorf("under the next cluster key the password is %q", got)
	}

	// Another cluster cannot decrypt it, or authenticate the archive.
	other := live.Found(t, 1)
	server = other.Nodes[0].Server()
	if r := other.Cpctl(server, nil, "restore", archive, "--yes", "--require-authentic=false"); r.Exit == 0 || !strings.Contains(r.Stderr, "--without-keys") {
		t.Errorf("with the keys of another cluster: exit %d, %s", r.Exit, r.Stderr)
	}
	if r := other.Must(server, "restore", archive, "--yes", "--require-authentic=false", "--without-keys"); !strings.Contains(r.Stderr, "tenant/acme settings.smtp.password") {
		t.Errorf("the lost password is not reported: %s", r.Stderr)
	}
	if out := string(other.Must(server, "tenant", "get", "acme", "-o", "json").Stdout); !strings.Contains(out, "mx.example") || strings.Contains(out, "sealed") {
		t.Errorf("without the keys there is %s", out)
	}
}
