package port

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/cpctl/cpctl/internal/network"
	"github.com/cpctl/cpctl/pkg/store"
)

// SplitAddress splits HOST:PORT, and refuses a port that no connection can have.
func SplitAddress(flag, address string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(address)
	if err != nil {
		return host, port, store.Errorf(store.CodeInvalid, "%s %q is not HOST:PORT", flag, address)
	}

	if _, err := net.LookupPort("tcp", port); err != nil {
		return host, port, store.Errorf(store.CodeInvalid, "%s %q: there is no port %q", flag, address, port).
			WithHint("a port is a number up to 65535")
	}

	return host, port, nil
}

// CheckReachable refuses an address that other machines cannot connect to.
func CheckReachable(host, port, address string) error {
	if ip := net.ParseIP(host); host == "" || port == "" || port == "0" || ip != nil && ip.IsUnspecified() {
		return store.Errorf(store.CodeInvalid, "others cannot reach this node at %s; say how with --advertise HOST:PORT", address)
	}
	return nil
}

// CheckFree tells whether a port can be opened, before a token is spent on a node
// that others cannot reach.
func CheckFree(nw network.Network, address string) error {
	ln, err := Open(nw, address)
	if err != nil {
		return err
	}
	return ln.Close()
}

// Open listens at the address. If it is taken, such as by another node on this
// machine, the error names the flag for another one.
func Open(nw network.Network, address string) (net.Listener, error) {
	ln, err := nw.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: choose another one with --listen HOST:PORT", err)
	}
	return ln, err
}
