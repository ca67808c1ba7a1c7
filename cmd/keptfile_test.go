//go:build linux

package cmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/rpc"
)

// Every command that replaces files writes over every kind of file, as cpctl itself writes it.
func TestOutputKeepsAFileOfAnotherKind(t *testing.T) {
	member, dataDir := embeddedtest.Start(t)
	t.Chdir(t.TempDir())
	w := clitest.NewWorld().At(t)
	w.Env["CPCTL_DATA_DIR"] = dataDir
	run := func(t *testing.T, line string) (stderr string) {
		t.Helper()
		connect := func(e *Env) { e.Now, e.Dial = nil, func(o rpc.Options) Cluster { return rpc.NewClient(o) } }
		r := w.With(connect, strings.Fields(line)...)
		require.Zero(t, r.Code, "%s: %s", line, r.Err)
		return r.Err
	}
	const manifest = "kind: scope\ntenant: acme\nname: orders\n"
	require.NoError(t, os.WriteFile("manifest", []byte(manifest), 0o600))
	for _, line := range []string{
		"tenant create acme --set key_policy.alg=ES256",
		"key rotate -t acme",
		"key export -t acme --out jwk",
		"client create acme/batch --grant-type client_credentials --secret-out secret",
		"cluster export-key --out cluster-key",
		"snapshot save archive",
		"diff -f manifest --out plan",
		"token create --role reader --name ana --out token",
		"token create --role registrar --name portal -t acme --out registrar",
		"login " + member.Address() + " --token-file token --config login",
		"context export --config login --out pem",
	} {
		run(t, line)
	}

	kindOfFile := map[string]string{
		"cluster-key": "a cluster key",
		"jwk":         "a private key",
		"pem":         "a private key",
		"secret":      "a client secret",
		"token":       "a token",
		"registrar":   "a token",
		"login":       "saved logins",
		"archive":     "an archive",
		"manifest":    "a manifest",
		"plan":        "",
	}
	for line, writes := range map[string]string{
		"snapshot save":                                             "an archive",
		"snapshot copy archive":                                     "an archive",
		"diff -f manifest --out":                                    "",
		"key export -t acme --out":                                  "a private key",
		"context export --config login --out":                       "a private key",
		"client secret rotate acme/batch --overlap 0s --secret-out": "a client secret",
	} {
		for file, kind := range kindOfFile {
			t.Run(line+" "+file, func(t *testing.T) {
				old, err := os.ReadFile(file)
				require.NoError(t, err)
				path := clitest.SaveFile(t, "out", string(old))

				stderr := run(t, line+" "+path+" --quiet --stop-on-warning")
				if kind == "" || kind == writes {
					assert.NotContains(t, stderr, "is kept as")
					assert.NoFileExists(t, path+".old")
					return
				}
				assert.Contains(t, stderr, "warning: "+path+" had "+kind+"; it is kept as "+path+".old\n")
				clitest.WantFile(t, path+".old", string(old))
			})
		}
	}

	t.Run("cluster export-key keeps only its own copy", func(t *testing.T) {
		path := clitest.SaveFile(t, "out", manifest)
		stderr := run(t, "cluster export-key --out "+path)
		assert.Equal(t, 1, strings.Count(stderr, "is kept as"), stderr)
		copies, err := filepath.Glob(path + ".*")
		require.NoError(t, err)
		assert.Equal(t, []string{path + ".old"}, copies)
	})
}
