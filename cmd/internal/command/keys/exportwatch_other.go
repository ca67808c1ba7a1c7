//go:build !linux && !darwin

package keys

import (
	"context"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/loop"
)

// keyWatch polls for key changes. Nodes run only on Linux and macOS, so there are no published files to watch
// on this machine.
type keyWatch struct{}

func newKeyWatch(*cli.Env, string) keyWatch { return keyWatch{} }

func (keyWatch) wait(ctx context.Context, _ func() bool) keyChanges {
	loop.Sleep(ctx, pollInterval)
	return keyChanges{all: true}
}
