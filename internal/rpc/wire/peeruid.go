package wire

import (
	"errors"
	"net"
)

// PeerUID returns the user id of the process at the other end of a unix socket.
func PeerUID(conn net.Conn) (uint32, error) {
	if simulated, ok := conn.(interface{ PeerUID() uint32 }); ok { // an in-memory connection, used in tests
		return simulated.PeerUID(), nil
	}

	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return 0, errors.New("not a unix socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}

	var uid uint32
	var uidErr error
	err = raw.Control(func(fd uintptr) { uid, uidErr = peerUID(int(fd)) })
	return uid, errors.Join(err, uidErr)
}
