//go:build linux

package main

import (
	"encoding/binary"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/cpctl/cpctl/adapter/zitadel/internal/providertest"
)

func TestInvalidFlagsAreExplained(t *testing.T) {
	dir := t.TempDir()
	short := writeFile(t, dir, "short", "hunter2\n")
	for args, want := range map[string]string{
		"serve":                                  `unknown command "serve"`,
		"--listen=":                              "--listen is required",
		"--listen 8080":                          "want HOST:PORT",
		"--register-node http://127.0.0.1:7790":  "want HOST:PORT",
		"--max-age 1s":                           "at least 10s",
		"--login-rate -1":                        "must not be negative",
		"--log-format xml":                       "text or json",
		"--trusted-proxy proxy.test":             "want an IP address or a network",
		"--tls-key-file k":                       "must be used together",
		"--data-dir " + dir + "/none":            "cpctl mirror",
		"--secret-key-file " + short:             "at least 32 random characters",
		"--upstreams " + dir + "/none":           "no such file",
		"--redis unix://" + dir:                  "requires --secret-key-file",
		"--redis unix://:hunter2@" + dir:         "use --redis-password-file",
		"--redis-password-file " + short:         "requires --redis",
		"CPCTL_PROVIDER_MAX_AGE=soon":            `invalid CPCTL_PROVIDER_MAX_AGE="soon"`,
		"CPCTL_PROVIDER_REDIS=unix://:hunter2@/": "requires --secret-key-file",
	} {
		flags, env := strings.Fields(args), []string(nil)
		if strings.HasPrefix(args, "CPCTL_") {
			flags, env = env, flags
		}
		result := runProvider(t, env, append([]string{"--listen", "127.0.0.1:0", "--data-dir", dir}, flags...)...).want(exitUsage, want)
		if strings.Contains(result.text, "hunter2") {
			t.Errorf("%s: the error has a secret: %s", args, result.text)
		}
	}
	runProvider(t, nil, "--listen", "127.0.0.1:99999", "--data-dir", dir).want(exitFailure, "--listen")
}

func TestUpstreamsAreReadAsEditorsSaveThem(t *testing.T) {
	clean := providertest.ManualBlocks(t, "guide/2-people-and-mcp.md", "Connect your SSO", "yaml")[0]
	for name, save := range map[string]func(string) string{
		"clean":    func(s string) string { return s },
		"Windows":  func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"no break": func(s string) string { return strings.TrimSpace(s) },
		"UTF-16": func(s string) string {
			encoded, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+s)))
			return string(encoded)
		},
	} {
		dir := t.TempDir()
		writeFile(t, dir, "corp.secret", save("s3cret\n"))
		p, err := newProvider(config{dataDir: dir, keysDir: dir, upstreamsFile: writeFile(t, dir, "upstreams.yaml", save("---\n"+clean+"---\n"))})
		must(t, err)
		u := p.sso.upstreams()["corp"]
		if secret, _ := u.ClientSecret.read(); secret != "s3cret" || u.Issuer != "https://sso.acme.example" || !slices.Equal(u.Tenants, []string{"acme"}) {
			t.Errorf("%s: got %+v with the secret %q", name, u, secret)
		}
	}
}

const validUpstreams = "corp:\n  issuer: https://sso.test\n  client_id: cpctl\n  tenants: [acme]\n"

func TestInvalidUpstreamsAreExplained(t *testing.T) {
	dir := t.TempDir()
	for content, want := range map[string]string{
		validUpstreams + "  scope: [email]":                           "line 5: field scope is unknown; the fields are",
		validUpstreams + "  scopes: email":                            "want a list",
		validUpstreams + "  scopes: [email profile]":                  "must be one name",
		validUpstreams + "  trust_email: maybe":                       "want true or false",
		validUpstreams + "  client_secret: hunter2":                   "line 5: client_secret must be {file: PATH} or {env: NAME}",
		validUpstreams + "  client_secret: {value: hunter2}":          "client_secret must be",
		validUpstreams + "  client_secret: {file: none}":              filepath.Join(dir, "none"),
		validUpstreams + "  client_secret: {env: CPCTL_NONE}":         "CPCTL_NONE is not set",
		validUpstreams + validUpstreams:                               "already defined",
		validUpstreams + "---\n" + validUpstreams:                     "one YAML document",
		"issuer: https://sso.test":                                    `want "NAME:"`,
		"corp:":                                                       "has no fields",
		strings.Replace(validUpstreams, "corp", "a|b", 1):             "the name must",
		strings.Replace(validUpstreams, "https", "http", 1):           "must be an https URL",
		strings.Replace(validUpstreams, "[acme]", "[]", 1):            "tenants must list",
		strings.Replace(validUpstreams, "client_id", "#", 1):          "client_id is required",
		strings.Replace(validUpstreams, ".test", "/.well-known/x", 1): "must not include",
	} {
		_, err := parseUpstreams([]byte(content), dir)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "main.") {
			t.Errorf("got %v, want %q for:\n%s", err, want, content)
		}
	}
}
