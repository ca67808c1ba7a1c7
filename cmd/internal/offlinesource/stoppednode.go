//go:build linux || darwin

package offlinesource

import (
	"errors"
	"strings"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// WithStoppedNode calls work with the state of a stopped node. The node cannot start until work
// returns.
func WithStoppedNode(dir string, work func(*store.Image) error) (err error) {
	s, err := recovery.Inspect(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()

	if s.Image == nil {
		return store.Errorf(store.CodeIntegrity, "%s: cannot read the node's state: %s", dir, strings.Join(s.Faults, "; "))
	}
	return work(s.Image)
}
