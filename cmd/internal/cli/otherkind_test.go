//go:build unix

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// cmd/keptfile_test.go has the files that cpctl writes itself.
func TestOutputRecognizesFilesOfOtherPrograms(t *testing.T) {
	const plan = `{"kind": "plan", "wanted": [{"kind": "client"}]}`
	for name, c := range map[string]struct {
		content string
		kept    bool
	}{
		"encrypted cluster key":      {"cpctl-encrypted-1:AAAA\n", true},
		"cluster key with a comment": {"# prod\ncpctl-cluster-key-1:AAAA\n", true},
		"secret in UTF-16":           {"\xff\xfec\x00p\x00s\x00_\x00a\x00", true},
		"PKCS #1 key":                {"Bag Attributes\n-----BEGIN RSA PRIVATE KEY-----\n", true},
		"private JWKS":               {`{"keys":[{"d":"AA","kty":"OKP"}]}`, true},
		"uncompressed archive":       {"manifest.json\x00\x00", true},
		"JSON manifest":              {`{"client_id": "web", "kind": "client"}`, true},
		"flow manifest":              {`{kind: tenant, slug: acme}`, true},
		"list of manifests":          {"- kind: scope\n  name: orders\n", true},
		"manifest with a plan":       {`{"kind": "tenant", "settings": {"billing": {"kind": "plan"}}}`, true},
		"manifest with CRLF":         {"\ufeffkind: 'scope'\r\n", true},

		"empty":             {"", false},
		"zeros":             {"\x00\x00\x00", false},
		"text":              {"the secret starts with cps_\n", false},
		"public JWK":        {`{"kty":"OKP","x":"AA"}`, false},
		"certificate":       {"-----BEGIN CERTIFICATE-----\n", false},
		"other YAML":        {"kind: clientset\n", false},
		"plan":              {plan, false},
		"JSON with a d":     {`{"d": "x"}`, false},
		"encrypted archive": {"age-encryption.org/v1\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "out")
			require.NoError(t, os.WriteFile(path, []byte(c.content), 0o600))
			require.NoError(t, SaveOutput(&Env{Err: t.Output()}, path, []byte(plan)))
			_, err := os.Stat(path + ".old")
			assert.Equal(t, c.kept, err == nil, "a copy exists")
		})
	}
}

func TestKeptFileHasItsModeAndReplacesNoOther(t *testing.T) {
	path := filepath.Join(t.TempDir(), "out")
	require.NoError(t, os.WriteFile(path+".old", []byte("unrelated"), 0o600))
	require.NoError(t, os.Symlink("missing", path+".old.2"))
	require.NoError(t, os.WriteFile(path, []byte("cps_first"), 0o600))
	require.NoError(t, os.Chmod(path, 0o440))

	var stderr strings.Builder
	require.NoError(t, SaveOutput(&Env{Err: &stderr}, path, []byte("new")))
	assert.Contains(t, stderr.String(), "it is kept as "+path+".old.3\n")
	for suffix, want := range map[string]string{"": "new", ".old": "unrelated", ".old.3": "cps_first"} {
		got, err := os.ReadFile(path + suffix)
		require.NoError(t, err)
		assert.Equal(t, want, string(got), "out"+suffix)
	}
	st, err := os.Stat(path + ".old.3")
	require.NoError(t, err)
	assert.Equal(t, fs.FileMode(0o440), st.Mode())
}

func TestKeptFileGetsAShorterNameIfItsSuffixWouldNotFit(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("k", 255))
	if err := os.WriteFile(path, []byte("cps_first"), 0o600); err != nil {
		t.Skip("the file system has a lower limit:", err)
	}
	require.NoError(t, SaveOutput(&Env{Err: t.Output()}, path, []byte("new")))
	kept, err := os.ReadFile(path[:len(path)-15] + ".old")
	require.NoError(t, err)
	assert.Equal(t, "cps_first", string(kept))
}

func TestOutputFailsIfAFileOfAnotherKindCannotBeKept(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root can write to a read-only directory")
	}
	dir := t.TempDir()
	path := filepath.Join(dir, "out")
	require.NoError(t, os.WriteFile(path, []byte("cps_first"), 0o600))
	p, err := BeginFile(&Env{Err: t.Output()}, path)
	require.NoError(t, err)
	defer p.Discard()
	require.NoError(t, os.Chmod(dir, 0o500))
	defer os.Chmod(dir, 0o700)

	assert.ErrorContains(t, p.Commit(), "it has a client secret, and cannot be kept as "+path+".old")
}

func TestFailedOutputLeavesAFileOfAnotherKindAsItWas(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out")
	require.NoError(t, os.WriteFile(path, []byte("cps_first"), 0o600))
	var stderr strings.Builder
	p, err := BeginFile(&Env{Err: &stderr}, path)
	require.NoError(t, err)
	require.NoError(t, os.Remove(p.Name()))

	require.Error(t, p.Commit())
	p.Discard()
	assert.Empty(t, stderr.String())
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "cps_first", string(got))
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, entries, 1)
}
