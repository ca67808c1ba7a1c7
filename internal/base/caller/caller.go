// Package caller finds the IP address from which an HTTP request comes, so that nodes and providers
// apply their limits to the same callers.
package caller

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Address returns the address of a request's caller. Each proxy appends its peer to X-Forwarded-For, so
// the caller is the last address that is not one of the proxies. It can forge everything before that.
func Address(r *http.Request, proxies []netip.Prefix) netip.Addr {
	address := Parse(r.RemoteAddr)
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		previous := Parse(strings.TrimSpace(hop))
		if !previous.IsValid() || !IsProxy(address, proxies) {
			break
		}
		address = previous
	}
	return address
}

// IsProxy reports whether an address belongs to one of the proxies.
func IsProxy(address netip.Addr, proxies []netip.Prefix) bool {
	return slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(address) })
}

// Parse parses an IP address that may have brackets or a port. It returns the zero value for other text.
func Parse(text string) netip.Addr {
	withPort, err := netip.ParseAddrPort(text)
	address := withPort.Addr()
	if err != nil {
		address, _ = netip.ParseAddr(strings.Trim(text, "[]"))
	}
	return address.Unmap().WithZone("")
}

// Network returns the IPv4 address or IPv6 /64 network that counts as one caller.
func Network(address netip.Addr) netip.Prefix {
	network, _ := address.Prefix(min(address.BitLen(), 64))
	return network
}
