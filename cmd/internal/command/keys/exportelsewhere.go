//go:build !linux

package keys

import (
	"context"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// keyWatch asks again and again: the files of a node are on another machine.
type keyWatch struct{}

func newKeyWatch(*cli.Env, string) keyWatch { return keyWatch{} }

func (keyWatch) wait(ctx context.Context, _ bool) keyChanges {
	sleep(ctx, followLook)
	return keyChanges{all: true}
}
