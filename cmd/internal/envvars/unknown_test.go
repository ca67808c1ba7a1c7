package envvars

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/files/freshness"
)

// reported returns the list in the warning about environ, or "" if there is no warning.
func reported(t *testing.T, environ, candidates, accepted []string) string {
	t.Helper()
	var log bytes.Buffer
	logUnknown(slog.New(slog.NewJSONHandler(&log, nil)), environ, candidates, accepted)
	if log.Len() == 0 {
		return ""
	}
	if strings.Contains(log.String(), "hunter2") {
		t.Errorf("the log has a value, want only names: %s", &log)
	}
	var line struct{ Variables string }
	if err := json.Unmarshal(log.Bytes(), &line); err != nil {
		t.Fatalf("the log is %s, want one line of JSON: %v", &log, err)
	}
	return line.Variables
}

func TestUnknownVariablesGetTheNearestName(t *testing.T) {
	node := names(slices.Concat(GlobalFlags, NodeFlags), Name)
	gate := names(slices.Concat(GlobalFlags, GateFlags), Name)
	provider := names(ProviderFlags, ProviderName)
	for _, test := range []struct {
		program []string
		name    string
		want    string
	}{
		{program: node, name: "CPCTL_LISTN", want: "CPCTL_LISTEN"},
		{program: node, name: "CPCTL_BAKCUP_DIR", want: "CPCTL_BACKUP_DIR"},
		{program: node, name: "CPCTL_DATADIR", want: "CPCTL_DATA_DIR"},
		{program: node, name: "CPCTL_JOIN_ADDR", want: "CPCTL_JOIN"},
		{program: node, name: "CPCTL_TOKEN", want: "CPCTL_TOKEN_FILE"},
		{program: node, name: "CPCTL_PROVIDER_JOIN", want: "CPCTL_JOIN"},
		{
			program: node, name: "CPCTL_BACKUP_COMMAND",
			want: "CPCTL_BACKUP_DIR or CPCTL_BACKUP_EVERY or CPCTL_BACKUP_KEEP or CPCTL_BACKUP_EXEC",
		},
		{program: node, name: "CPCTL_BUCKET"},
		{program: node, name: "CPCTL_PORT"},
		{program: node, name: "CPCTL_"},
		{program: gate, name: "CPCTL_SCOPES", want: "CPCTL_SCOPE"},
		{program: gate, name: "CPCTL_OPTIONAL_SCOPES", want: "CPCTL_OPTIONAL_SCOPE"},
		{program: provider, name: "CPCTL_REDIS", want: "CPCTL_PROVIDER_REDIS"},
		{program: provider, name: "CPCTL_PROVIDER_REDIS_URL", want: "CPCTL_PROVIDER_REDIS"},
		{program: provider, name: "CPCTL_PROVIDER_REDIS_PASSWORD", want: "CPCTL_PROVIDER_REDIS_PASSWORD_FILE"},
		{program: provider, name: "CPCTL_PROVIDER_CHECK"},
	} {
		want := test.name
		if test.want != "" {
			want += " (did you mean " + test.want + "?)"
		}
		if got := reported(t, []string{test.name + "=hunter2"}, test.program, nil); got != want {
			t.Errorf("reported %q, want %q", got, want)
		}
	}
}

func TestUnknownVariablesAreListedInOneWarning(t *testing.T) {
	environ := []string{"CPCTL_B=hunter2", "CPCTL_TENANT=acme", "CPCTL_A=hunter2"}
	if got, want := reported(t, environ, nil, nil), "CPCTL_A, CPCTL_B"; got != want {
		t.Errorf("reported %q, want %q", got, want)
	}
}

func TestHarmlessVariablesCauseNoWarning(t *testing.T) {
	environ := []string{
		"HOME=/home/ana", "CPCTL_EMPTY=", "CPCTL_SSO_SECRET=hunter2", "CPCTL_TEST_LONG=1",
		"CPCTL_SCOPE=read", "CPCTL_PROVIDER_LISTEN=:443", freshness.BootIDEnv + "=id", "CPCTL_LOGIN_CLIENT_SECRET=x",

		"CPCTL_SERVICE_HOST=10.0.0.1", "CPCTL_SERVICE_PORT=7700", "CPCTL_PROVIDER_SERVICE_PORT_HTTP=80",
		"CPCTL_PORT=tcp://10.0.0.1:7700", "CPCTL_PORT_7700_TCP=tcp://10.0.0.1:7700", "CPCTL_PORT_7700_TCP_PROTO=tcp",
	}
	if got := reported(t, environ, nil, []string{"CPCTL_SSO_SECRET"}); got != "" {
		t.Errorf("reported %q, want no warning", got)
	}
}

func TestShippedFilesCauseNoWarning(t *testing.T) {
	// Compose reads these itself, and does not pass them to a container.
	forCompose := []string{"CPCTL_IMAGE", "CPCTL_VERSION"}
	variable := regexp.MustCompile(`CPCTL_\w*[A-Z]\b`)
	repository := os.DirFS("../../..")
	for _, dir := range []string{"packaging", "docs/tokens/3-production.md", "docs/operations.md"} {
		var environ []string
		err := fs.WalkDir(repository, dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			content, err := fs.ReadFile(repository, path)
			for _, name := range variable.FindAllString(string(content), -1) {
				environ = append(environ, name+"=value")
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if len(environ) == 0 {
			t.Errorf("found no variables in %s, want some", dir)
		}
		if got := reported(t, environ, nil, forCompose); got != "" {
			t.Errorf("%s has the unknown variables %s, want none", dir, got)
		}
	}
}
