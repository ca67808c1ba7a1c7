//go:build linux

package gateserver

import (
	"errors"
	"net"
	"net/url"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dropPackets makes the kernel ignore everything that arrives for a connection.
func dropPackets(t *testing.T, conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	must(t, err)
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	must(t, raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	}))
	must(t, err)
}

func TestDeadConnectionsAreClosedButNotQuietOrSlowOnes(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Second
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	a := &api{API: API{To: &url.URL{Scheme: h2c, Host: l.Addr().String()}}}

	var readers sync.WaitGroup
	for name, tt := range map[string]struct {
		dead bool
		sent int // bytes, which the API never reads
	}{
		"dead while quiet": {true, 0}, "dead with a request": {true, 100}, "quiet": {false, 0}, "slow to read": {false, 32 << 20},
	} {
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
		readers.Go(func() {
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		})
	}
	readers.Wait()
}
