//go:build amd64 || arm64

package cli

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/failcall"
)

func TestKeptFileNeedsNoHardLinks(t *testing.T) {
	failcall.Link(t, syscall.EPERM)
	e, path := &Env{Err: t.Output()}, filepath.Join(t.TempDir(), "out")
	require.NoError(t, os.WriteFile(path, []byte("cps_first"), 0o600))
	require.NoError(t, os.WriteFile(path+".old", []byte("unrelated"), 0o600))

	// A replacement that fails moves the file back.
	p, err := BeginFile(e, path)
	require.NoError(t, err)
	require.NoError(t, os.Remove(p.Name()))
	require.Error(t, p.Commit())
	require.FileExists(t, path)

	require.NoError(t, SaveOutput(e, path, []byte("new")))
	for suffix, want := range map[string]string{"": "new", ".old": "unrelated", ".old.2": "cps_first"} {
		got, err := os.ReadFile(path + suffix)
		require.NoError(t, err)
		assert.Equal(t, want, string(got), "out"+suffix)
	}
}
