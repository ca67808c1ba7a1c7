package wire

import "golang.org/x/sys/unix"

// peerUID returns the effective user ID with which the peer called connect or listen; see unix(4).
func peerUID(fd int) (uint32, error) {
	peer, err := unix.GetsockoptXucred(fd, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return 0, err
	}
	return peer.Uid, nil
}
