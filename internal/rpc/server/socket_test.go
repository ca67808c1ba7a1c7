package server

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/network"
)

// failingNetwork cannot listen.
type failingNetwork struct {
	network.Network
	err error
}

func (n failingNetwork) Listen(string, string) (net.Listener, error) { return nil, n.err }

func TestServeExplainsAFileSystemWithoutSockets(t *testing.T) {
	for cause, wantAdvice := range map[error]bool{syscall.EOPNOTSUPP: true, syscall.EPERM: true, syscall.EINVAL: false} {
		dir := t.TempDir()
		t.Cleanup(network.Replace(dir, func(string) network.Network { return failingNetwork{err: cause} }))
		err := new(Server).Serve(filepath.Join(dir, "cpctl.sock"))
		if !errors.Is(err, cause) || strings.Contains(err.Error(), "sockets: "+datadir.Advice) != wantAdvice {
			t.Errorf("Serve = %v, want %v with advice: %t", err, cause, wantAdvice)
		}
	}
}
