//go:build linux

package ssoprovider

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, dir, name, content string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestUpstreamsAreReadAsEditorsSaveThem(t *testing.T) {
	_, clean, _ := strings.Cut(readManual(t, "tokens/2-people-and-mcp.md"), "```yaml\n")
	clean, _, _ = strings.Cut(clean, "```")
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
		p, err := New(Config{DataDir: dir, KeysDir: dir, UpstreamsFile: writeFile(t, dir, "upstreams.yaml", save("---\n"+clean+"---\n"))})
		must(t, err)
		u := p.sso.upstreams()["corp"]
		secret, _ := u.ClientSecret.read()
		assert.Equal(t, "s3cret", secret, name)
		assert.Equal(t, "https://sso.acme.example", u.Issuer, name)
		assert.Equal(t, []string{"acme"}, u.Tenants, name)
	}
}

const validUpstreams = "corp:\n  issuer: https://sso.test\n  client_id: cpctl\n  tenants: [acme]\n"

func parseCorp(t *testing.T, fields string) *upstream {
	t.Helper()
	all, err := parseUpstreams([]byte(validUpstreams+fields), "")
	must(t, err)
	return all["corp"]
}

// readManual does not use providertest, because that links cpctl, which imports this package.
func readManual(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/" + page)
	must(t, err)
	return string(text)
}

// Keycloak refuses every login that requests a scope which the realm lacks.
func TestUpstreamOfAnImportedRealmRequestsNoScope(t *testing.T) {
	block := regexp.MustCompile("(?s)```yaml\n(keycloak:.*?)```").FindStringSubmatch(readManual(t, "tokens/keycloak.md"))
	require.NotNil(t, block)
	dir := t.TempDir()
	writeFile(t, dir, "keycloak.secret", "s3cret")
	all, err := parseUpstreams([]byte(block[1]), dir)
	require.NoError(t, err)
	assert.Empty(t, all["keycloak"].Scopes)
}

func TestUpstreamsInTheTableOfSSOsRequestARefreshToken(t *testing.T) {
	_, table, _ := strings.Cut(readManual(t, "tokens/sso.md"), "## Settings for common SSOs")
	rows := regexp.MustCompile(`(?m)^\| (.+?) \| .+? \| (.scopes: .+?) \|`).FindAllStringSubmatch(table, -1)
	require.NotEmpty(t, rows)
	for _, row := range rows {
		name := strings.TrimSuffix(row[1], " †")
		u := parseCorp(t, "  "+strings.NewReplacer("` and `", "\n  ", "`", "").Replace(row[2]))
		m := new(metadata)
		switch name {
		case "[Keycloak](#keycloak)", "GitLab", "Gitea": // these always send one
			assert.NotContains(t, u.Scopes, "offline_access", name)
		case "Google":
			u.Issuer = googleIssuer
		default:
			m.Scopes = []any{"offline_access"}
		}
		assert.Empty(t, u.whyNoRefreshToken(m), name)
	}
}

func TestUpstreamIsRecheckedByDefault(t *testing.T) {
	for fields, want := range map[string]time.Duration{"": 5 * time.Minute, "  recheck:": 5 * time.Minute, "  recheck: 90s": 90 * time.Second} {
		assert.Equal(t, want, parseCorp(t, fields).recheck, fields)
	}
	assert.Equal(t, 12*time.Hour, parseCorp(t, "").tokenlessTime())
	assert.Equal(t, 720*time.Hour, parseCorp(t, "  recheck: 720h").tokenlessTime())
}

func TestUpstreamRequestsOnlyEmailByDefault(t *testing.T) {
	for fields, want := range map[string][]string{"": {"email"}, "  scopes:": {"email"}, "  scopes: []": {}, "  scopes: [groups]": {"groups"}} {
		assert.Equal(t, want, parseCorp(t, fields).Scopes, fields)
	}
}

func TestUpstreamsWarnAboutAMisindentedField(t *testing.T) {
	assert.Empty(t, parseCorp(t, "  authorization_parameters: {prompt: consent}").warnings)
	for _, field := range []string{"recheck", "userinfo"} {
		warnings := parseCorp(t, "  authorization_parameters:\n    "+field+": 1").warnings
		assert.Contains(t, strings.Join(warnings, "\n"), field+" is inside authorization_parameters")
	}
}

func TestFilesOfTheProviderHaveASizeLimit(t *testing.T) {
	dir := t.TempDir()
	huge := writeFile(t, dir, "huge", "")
	must(t, os.Truncate(huge, 2<<30))
	for i, c := range []Config{
		{UpstreamsFile: huge},
		{UpstreamsFile: writeFile(t, dir, "upstreams.yaml", validUpstreams+"  client_secret: {file: huge}")},
		{SecretKeyFile: huge},
		{TLSCertFile: huge, TLSKeyFile: huge},
	} {
		c.DataDir, c.KeysDir = dir, dir
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), "huge is larger than 1 MiB") {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}

func TestInvalidUpstreamsAreExplained(t *testing.T) {
	dir := t.TempDir()
	for content, want := range map[string]string{
		validUpstreams + "  scope: [email]":                                "line 5: field scope is unknown; the fields are",
		validUpstreams + "  discovery_url: http://sso.test/m":              "discovery_url must be an https URL",
		validUpstreams + "  scopes: email":                                 "want a list",
		validUpstreams + "  scopes: [email profile]":                       "must be one name",
		validUpstreams + "  trust_email: maybe":                            "want true or false",
		validUpstreams + "  client_secret: hunter2":                        "line 5: client_secret must be {file: PATH} or {env: NAME}",
		validUpstreams + "  client_secret: {value: hunter2}":               "client_secret must be",
		validUpstreams + "  client_secret: {file: none}":                   filepath.Join(dir, "none"),
		validUpstreams + "  client_secret: {env: CPCTL_NONE}":              "CPCTL_NONE is not set",
		validUpstreams + "  recheck: 300":                                  "such as 90s, 5m",
		validUpstreams + "  recheck: 500ms":                                "at least 1s",
		validUpstreams + "  recheck: [5m]":                                 "line 5: got a seq, want text",
		validUpstreams + "    recheck: 5m":                                 "did not find expected key",
		validUpstreams + "  recheck: true":                                 "must be a duration",
		validUpstreams + "  authorization_parameters: {Redirect_URI: x}":   "must not set Redirect_URI",
		validUpstreams + "  authorization_parameters: {prompt: none}":      "must not set prompt",
		validUpstreams + "  authorization_parameters: access_type=offline": "want names and values",
		validUpstreams + validUpstreams:                                    "already defined",
		validUpstreams + "---\n" + validUpstreams:                          "one YAML document",
		"issuer: https://sso.test":                                         `want "NAME:"`,
		"corp:":                                                            "has no fields",
		strings.Replace(validUpstreams, "corp", "a|b", 1):                  "the name must",
		strings.Replace(validUpstreams, "https", "http", 1):                "must be an https URL",
		strings.Replace(validUpstreams, "[acme]", "[]", 1):                 "tenants must list",
		strings.Replace(validUpstreams, "client_id", "#", 1):               "client_id is required",
		strings.Replace(validUpstreams, ".test", "/.well-known/x", 1):      "must not include",
	} {
		_, err := parseUpstreams([]byte(content), dir)
		if assert.ErrorContains(t, err, want, "for:\n%s", content) {
			assert.NotContains(t, err.Error(), "hunter2", "the error must not reveal the secret")
			assert.NotContains(t, err.Error(), "ssoprovider.", "the error must not name a Go type")
		}
	}
}

func TestSecretFromAVariableIsTrimmed(t *testing.T) {
	ref := secretRef{env: "SSO_SECRET"}
	t.Setenv(ref.env, "the secret\r\n")
	secret, err := ref.read()
	must(t, err)
	if secret != "the secret" {
		t.Errorf("read() = %q, want %q", secret, "the secret")
	}

	t.Setenv(ref.env, "\n")
	if secret, err := ref.read(); err == nil {
		t.Errorf("read() of a blank variable = %q, want an error", secret)
	}
}
