package node

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/loopback"
)

// If the port is in use, no cluster is created, so the next start can still use
// --join.
func TestBootstrapCreatesNothingIfThePortIsInUse(t *testing.T) {
	taken, err := net.Listen("tcp", loopback.Host()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dir := filepath.Join(t.TempDir(), "n1")
	cfg := Config{Dir: dir, Name: "n1", Listen: taken.Addr().String(), Stop: func(err error) { t.Error(err) }}
	if n, err := Open(t.Context(), cfg); err == nil {
		t.Error("it started", n.Close())
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, 1, "files left by the failed start")
	assert.Equal(t, "lock", left[0].Name())
	taken.Close()
	n, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if n.Address() != cfg.Listen {
		t.Errorf("it listens at %s, want %s", n.Address(), cfg.Listen)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}
