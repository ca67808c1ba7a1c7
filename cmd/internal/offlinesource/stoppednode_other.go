//go:build !linux && !darwin

package offlinesource

import (
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/store"
)

// WithStoppedNode always returns an error, because nodes run only on Linux and macOS.
func WithStoppedNode(string, func(*store.Image) error) error {
	return cli.NeedsLinux("reading a node's data directory")
}
