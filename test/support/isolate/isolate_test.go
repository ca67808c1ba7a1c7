package isolate

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/files/config"
)

type testsFunc func() int

func (f testsFunc) Run() int { return f() }

func TestRunHidesTheDevelopersSettings(t *testing.T) {
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME":            home,
		"XDG_CONFIG_HOME": filepath.Join(home, "config"),
		"XDG_STATE_HOME":  filepath.Join(home, "state"),
		"CPCTL_DATA_DIR":  home,
		"GOENV":           "",
		"CPCTL_SERVER":    "unix:" + filepath.Join(home, "cpctl.sock"),
		"CPCTL_CONFIG":    filepath.Join(home, "prod.yaml"),
		"CPCTL_TEST_LONG": "1",
	} {
		t.Setenv(name, value)
	}
	userConfig, err := os.UserConfigDir()
	require.NoError(t, err)

	var path string
	code := Run(testsFunc(func() int {
		path = config.DefaultPath(os.Getenv)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		return 7
	}))

	assert.Equal(t, 7, code)
	assert.NotContains(t, path, home)
	assert.NoDirExists(t, filepath.Dir(path), "after the tests")
	assert.NotContains(t, os.Getenv("XDG_STATE_HOME"), home)
	assert.Equal(t, os.Geteuid() == 0, os.Getenv("CPCTL_DATA_DIR") != "", "only root needs CPCTL_DATA_DIR")
	assert.NotEqual(t, home, os.Getenv("CPCTL_DATA_DIR"))
	assert.Empty(t, os.Getenv("CPCTL_SERVER"))
	assert.Empty(t, os.Getenv("CPCTL_CONFIG"))
	assert.Equal(t, "1", os.Getenv("CPCTL_TEST_LONG"))
	assert.Equal(t, filepath.Join(userConfig, "go", "env"), os.Getenv("GOENV"))
}
