package providercmd

import (
	"bytes"
	"io/fs"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// setVariables replaces the CPCTL_ variables of the test's environment with the given NAME=VALUE entries.
func setVariables(t *testing.T, entries []string) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "CPCTL_") {
			t.Setenv(name, "")
		}
	}
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
}

// ignoredVariablesLog returns what a provider with the given variables and arguments logs about ignored variables.
func ignoredVariablesLog(t *testing.T, environ, args []string) string {
	t.Helper()
	setVariables(t, environ)
	var c config
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	c.define(flags)
	require.NoError(t, flags.Parse(args))
	var log bytes.Buffer
	c.logIgnoredVariables(slog.New(slog.NewTextHandler(&log, nil)), flags)
	return log.String()
}

func TestIgnoredVariablesAreReportedUnlessTheProviderHasItsOwnSetting(t *testing.T) {
	for _, test := range []struct {
		environ, args string
		want          string // the suggested variable, or "" for no warning
	}{
		{environ: "CPCTL_MAX_AGE=30s", want: "CPCTL_PROVIDER_MAX_AGE"},
		{environ: "CPCTL_MAX_AGE=30s CPCTL_PROVIDER_MAX_AGE=", want: "CPCTL_PROVIDER_MAX_AGE"},
		{environ: "CPCTL_MAX_AGE=30s CPCTL_PROVIDER_MAX_AGE=1m"},
		{environ: "CPCTL_MAX_AGE=30s CPCTL_PROVIDER_MAX_AGE=0"},
		{environ: "CPCTL_MAX_AGE=30s", args: "--max-age=1m"},
		{environ: "CPCTL_MAX_AGE="},
		{environ: "CPCTL_HTTP=:7780", want: "CPCTL_PROVIDER_HTTP"},
		{environ: "CPCTL_HTTP=:7780", args: "--max-age=1m", want: "CPCTL_PROVIDER_HTTP"},
		{environ: "CPCTL_HTTP=:7780 CPCTL_PROVIDER_HTTP=:7782"},
		{environ: "CPCTL_HTTP=:7780", args: "--http=:7782"},
		{environ: "CPCTL_HTTP=:7780", args: "--http="},
		{environ: "CPCTL_HTTP=:7780", args: "--check"},
	} {
		t.Run(test.environ+" "+test.args, func(t *testing.T) {
			log := ignoredVariablesLog(t, strings.Fields(test.environ), strings.Fields(test.args))
			if test.want == "" {
				assert.Empty(t, log)
				return
			}
			assert.Contains(t, log, "set "+test.want)
			assert.Equal(t, 1, strings.Count(log, "level=WARN"), log)
		})
	}
}

func TestIgnoredVariablesDoNotStopTheProvider(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	setVariables(t, []string{"CPCTL_MAX_AGE=30s"})
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), "test", []string{"--check", "--data-dir", t.TempDir()}, &stdout, &stderr)
	assert.Equal(t, exitUnavailable, code, "exit code without a mirror's files")
	assert.Contains(t, stderr.String(), "CPCTL_MAX_AGE does not apply to the provider")
}

func TestMisspelledVariableStopsTheProvider(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	setVariables(t, []string{"CPCTL_PROVIDER_MAX_AEG=30s"})
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), "test", []string{"--check", "--data-dir", t.TempDir()}, &stdout, &stderr)
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr.String(), "typo of CPCTL_PROVIDER_MAX_AGE")
}

func TestDoubtfulSettingsAreLogged(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	setVariables(t, []string{"CPCTL_PROVIDER_STATE_DIR=/state # ssd"})
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), "test", []string{"--check", "--data-dir", t.TempDir(), "--keys-dir=~/keys"}, &stdout, &stderr)
	assert.Equal(t, exitUnavailable, code, "exit code without a mirror's files")
	assert.Contains(t, stderr.String(), `level=WARN msg="CPCTL_PROVIDER_STATE_DIR has a comment`)
	assert.Contains(t, stderr.String(), `level=WARN msg="--keys-dir has an unexpanded ~`)
}

func TestShippedFilesSetNoIgnoredVariables(t *testing.T) {
	repository := os.DirFS("../../../../..")
	read := func(path string) string {
		content, err := fs.ReadFile(repository, path)
		require.NoError(t, err)
		return string(content)
	}
	// variables returns the assignments in files or directories, including those that are commented out.
	variables := func(roots ...string) (environ []string) {
		assignment := regexp.MustCompile(`(CPCTL_\w+)(?:=|: |, value: )`)
		for _, root := range roots {
			require.NoError(t, fs.WalkDir(repository, root, func(path string, entry fs.DirEntry, err error) error {
				if err != nil || !entry.Type().IsRegular() {
					return err
				}
				for _, match := range assignment.FindAllStringSubmatch(read(path), -1) {
					environ = append(environ, match[1]+"=value")
				}
				return nil
			}))
		}
		require.NotEmpty(t, environ, "variables in %q", roots)
		return environ
	}
	// arguments returns the flags of a container whose program is the provider.
	arguments := func(path string) []string {
		container := regexp.MustCompile(`(?s)\[/cpctl-provider\].*?\n +(env|environment):`).FindString(read(path))
		require.NotEmpty(t, container, "the provider's container in %s", path)
		return regexp.MustCompile(`--[\w-]+=[\w:/.-]+`).FindAllString(container, -1)
	}

	const compose, deployment = "packaging/container/compose.yaml", "packaging/kubernetes/mirror.yaml"
	image := variables("packaging/container/Dockerfile")
	for _, test := range []struct {
		name          string
		environ, args []string
	}{
		{name: "Compose", environ: slices.Concat(image, variables(compose)), args: arguments(compose)},
		{name: "Kubernetes", environ: slices.Concat(image, variables(deployment, "packaging/kubernetes/sso")), args: arguments(deployment)},
		{name: "a check in the image", environ: image, args: []string{"--check"}},
		{name: "systemd", environ: variables("packaging/systemd/cpctl-provider.service")},
		{name: "systemd with provider.env", environ: variables("packaging/systemd/provider.env")},
		{name: "the guide", environ: variables("docs/tokens/3-production.md")},
		{name: "the examples", environ: variables("examples")},
	} {
		t.Run(test.name, func(t *testing.T) {
			assert.Empty(t, ignoredVariablesLog(t, test.environ, test.args))
		})
	}
}
