//go:build !linux

package wire

import (
	"errors"
	"net"
)

// PeerUID always returns an error. Nodes run only on Linux.
func PeerUID(net.Conn) (uint32, error) {
	return 0, errors.New("socket peer credentials are not supported on this system")
}
