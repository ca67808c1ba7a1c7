package daemon

import "github.com/cpctl/cpctl/cmd/internal/cli"

// checkSocketPath rejects a path that is too long for a unix socket. It is called before anything is
// created.
func checkSocketPath(path string) error {
	const maxLength = 107 // the kernel's limit, in bytes
	if len(path) > maxLength {
		return cli.Usagef("%s is too long: a socket path can have at most %d bytes, but this one has %d", path, maxLength, len(path)).
			WithHint("use a shorter --data-dir, or a relative path")
	}
	return nil
}
