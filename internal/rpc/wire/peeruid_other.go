//go:build !linux && !darwin

package wire

import "errors"

// peerUID always returns an error. Nodes run only on Linux and macOS.
func peerUID(int) (uint32, error) {
	return 0, errors.New("socket peer credentials are not supported on this system")
}
