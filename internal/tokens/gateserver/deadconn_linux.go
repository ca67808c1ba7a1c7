//go:build !cpctl_portable

package gateserver

import (
	"log/slog"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// A connection dies silently if a firewall forgets it or the API's host vanishes. Linux would retransmit for about
// 15 minutes, and with HTTP/2, all new requests would wait on that connection.
//
// The gate therefore watches TCP's acknowledgments, which the API's kernel sends however quiet or slow the API is.
// HTTP/2 pings would not work, because gRPC servers reject frequent ones. TCP_USER_TIMEOUT would also close the
// connection of an API that is only slow to read an upload.

// A watchedConn closes itself if its peer stops acknowledging.
type watchedConn struct {
	*net.TCPConn
	timeout time.Duration
	timer   *time.Timer
}

func watchConn(conn *net.TCPConn, timeout time.Duration) *watchedConn {
	// Keepalives give the peer of a quiet connection something to acknowledge. Without them, its requests still do.
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: timeout / 4, Interval: timeout / 4})
	c := &watchedConn{TCPConn: conn, timeout: timeout}
	c.timer = time.AfterFunc(time.Hour, c.check)
	c.timer.Reset(timeout) // check must not run before c.timer is set
	return c
}

func (c *watchedConn) check() {
	var info *unix.TCPInfo
	raw, err := c.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	}
	if err != nil || info == nil { // the connection is closed
		return
	}

	// Silence alone proves nothing, because the probes of a full window can be minutes apart.
	silence := time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	unanswered := info.Retransmits > 0 || info.Probes > 1
	if silence < c.timeout || !unanswered {
		c.timer.Reset(max(c.timeout-silence, time.Second))
		return
	}
	slog.Warn("closing a dead connection to the API", "address", c.RemoteAddr().String(), "silent_for", silence)
	_ = c.SetLinger(0) // failed requests must not be delivered later
	c.Close()
}

func (c *watchedConn) Close() error {
	c.timer.Stop()
	return c.TCPConn.Close()
}
