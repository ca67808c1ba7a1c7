package providercmd

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/envvars"
)

func TestVariablesMatchTheFlags(t *testing.T) {
	var want []string
	newCommand("test").Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "check" {
			want = append(want, f.Name)
		}
	})
	if !slices.Equal(envvars.ProviderFlags, want) {
		t.Errorf("envvars.ProviderFlags = %q, want %q", envvars.ProviderFlags, want)
	}
}

func TestUnknownVariablesAreReportedExceptThoseOfUpstreams(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	dir := t.TempDir()
	upstreams := filepath.Join(dir, "upstreams.yaml")
	const content = `corp: {issuer: "http://127.0.0.1:1", client_id: a,
  client_secret: {env: CPCTL_CORP}, tenants: [acme]}`
	if err := os.WriteFile(upstreams, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CPCTL_CORP", "secret")
	t.Setenv("CPCTL_REDIS", "redis://127.0.0.1:1")

	// Without a mirror's files, the check ends before it contacts the upstream.
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), "test", []string{"--check", "--data-dir", dir, "--upstreams", upstreams}, &stdout, &stderr)
	if code != exitUnavailable {
		t.Errorf("exit code %d, want %d", code, exitUnavailable)
	}
	if want := "CPCTL_REDIS (did you mean CPCTL_PROVIDER_REDIS?)"; !strings.Contains(stderr.String(), want) {
		t.Errorf("stderr is %q, want it to contain %q", &stderr, want)
	}
	if strings.Contains(stderr.String(), "CPCTL_CORP") {
		t.Errorf("stderr is %q, want no mention of the upstream's variable", &stderr)
	}
}
