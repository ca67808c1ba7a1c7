//go:build linux && !cpctl_portable

package gateserver

import (
	"errors"
	"net"
	"net/url"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/privilege"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dropPackets makes the kernel ignore everything that arrives for a connection.
func dropPackets(t *testing.T, conn net.Conn) {
	privilege.NeedRoot(t, "attach a filter to a TCP socket")
	raw, err := conn.(*net.TCPConn).SyscallConn()
	must(t, err)
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	must(t, raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	}))
	if errors.Is(err, unix.EPERM) {
		t.Skip("needs CAP_NET_ADMIN to attach a filter to a TCP socket")
	}
	must(t, err)
}

func TestDeadConnectionsAreClosedButNotQuietOrSlowOnes(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Second
	for name, tt := range map[string]struct {
		dead bool
		sent int // bytes, which the API never reads
	}{
		"dead while quiet": {true, 0}, "dead with a request": {true, 100}, "quiet": {false, 0}, "slow to read": {false, 32 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			must(t, err)
			defer l.Close()
			a := &api{API: API{To: &url.URL{Scheme: h2c, Host: l.Addr().String()}}}

			dialed, err := a.dial(t.Context())
			must(t, err)
			defer dialed.Close()
			conn := watchConn(dialed.(*watchedConn).TCPConn, timeout)
			peer, err := l.Accept()
			must(t, err)
			defer peer.Close()

			wait, want := 4*timeout, os.ErrDeadlineExceeded
			if tt.dead {
				dropPackets(t, peer)
				wait, want = time.Minute, net.ErrClosed
			}
			must(t, conn.SetDeadline(time.Now().Add(wait)))
			go conn.Write(make([]byte, tt.sent))
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
				t.Errorf("Read = %v, want %v", err, want)
			}
		})
	}
}
