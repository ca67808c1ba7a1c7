package nodes

import (
	"os"
	"os/signal"

	"github.com/cpctl/cpctl/test/support/isolate"
)

// Temporary creates a directory in dir, or in os.TempDir if dir is empty. Calling
// remove or interrupting the process deletes it. If dir does not exist, it is created and kept.
//
// Every benchmark starts with this call, so it also hides the developer's settings from the nodes and commands.
func Temporary(dir string) (base string, remove func(), err error) {
	if dir != "" {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return "", nil, err
		}
	}
	base, err = os.MkdirTemp(dir, "cpctl-")
	if err != nil {
		return "", nil, err
	}
	isolate.Environment(base)
	remove = func() { os.RemoveAll(base) }
	stopped := make(chan os.Signal, 1)
	signal.Notify(stopped, os.Interrupt)
	go func() { <-stopped; remove(); os.Exit(130) }()
	return base, remove, nil
}
