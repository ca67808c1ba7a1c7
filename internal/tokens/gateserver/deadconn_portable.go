//go:build !linux || cpctl_portable

package gateserver

import (
	"net"
	"time"
)

// watchConn leaves dead connections to the kernel's own timeouts, because TCP_INFO is specific to Linux.
func watchConn(conn *net.TCPConn, _ time.Duration) net.Conn { return conn }
