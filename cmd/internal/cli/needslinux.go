//go:build !linux && !darwin

package cli

import "github.com/cpctl/cpctl/pkg/store"

// NeedsLinux returns the error for a command that is available only on Linux and macOS.
func NeedsLinux(what string) error {
	return store.Errorf(store.CodeRefused, "%s requires Linux or macOS", what).
		WithHint("run it on a node's machine, in a container, or on Windows in WSL 2")
}
