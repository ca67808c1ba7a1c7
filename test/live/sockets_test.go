//go:build integration

package live

import (
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/support/loopback"
)

// Two connections share a source port. socketInode tells them apart by their
// destinations.
func TestSocketInodeMatchesBothAddresses(t *testing.T) {
	var port int
	for range 2 {
		listener, err := net.Listen("tcp", loopback.Host()+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		d := net.Dialer{
			LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port},
			Control: func(_, _ string, c syscall.RawConn) (err error) {
				c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
				return err
			},
		}
		conn, err := d.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		end := func(a net.Addr) netip.AddrPort { return a.(*net.TCPAddr).AddrPort() }
		port = int(end(conn.LocalAddr()).Port())

		f, err := conn.(*net.TCPConn).File()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var s syscall.Stat_t
		if err := syscall.Fstat(int(f.Fd()), &s); err != nil {
			t.Fatal(err)
		}
		if got, want := socketInode(end(conn.LocalAddr()), end(conn.RemoteAddr())), strconv.FormatUint(s.Ino, 10); got != want {
			t.Errorf("port %d: found socket %q, want %s", port, got, want)
		}
	}
}
