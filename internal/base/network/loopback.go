package network

import (
	"net"
	"strings"
)

// IsLoopback reports whether the host of a HOST:PORT address is localhost or a loopback IP address.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // an invalid address has no host
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
