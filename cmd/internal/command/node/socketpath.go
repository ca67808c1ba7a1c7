package node

import (
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/platform"
)

// checkSocketPath rejects a path that is too long for a unix socket. It is called before anything is
// created.
func checkSocketPath(path string) error {
	if len(path) > platform.MaxSocketPath {
		return cli.Usagef("%s is too long: a socket path can have at most %d bytes, but this one has %d", path, platform.MaxSocketPath, len(path)).
			WithHint("use a shorter --data-dir, or a relative path")
	}
	return nil
}
