package port

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/store"
)

// SplitAddress splits HOST:PORT and validates the port. flag names the source in errors.
func SplitAddress(flag, address string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(address)
	if err != nil {
		return host, port, store.Errorf(store.CodeInvalid, "%s %q is not HOST:PORT", flag, address)
	}

	if _, err := net.LookupPort("tcp", port); err != nil {
		return host, port, store.Errorf(store.CodeInvalid, "%s %q: invalid port %q", flag, address, port).
			WithHint("use a port number up to 65535")
	}

	return host, port, nil
}

// CheckReachable rejects an address that other machines cannot connect to.
func CheckReachable(host, port, address string) error {
	if ip := net.ParseIP(host); host == "" || port == "" || port == "0" || (ip != nil && ip.IsUnspecified()) {
		return store.Errorf(store.CodeInvalid, "other nodes cannot reach this node at %s; set --advertise HOST:PORT", address)
	}
	return nil
}

// CheckFree returns an error if the node cannot listen on address. It lets a node fail before it
// uses up a join token.
func CheckFree(nw network.Network, address string) error {
	ln, err := Open(nw, address)
	if err != nil {
		return err
	}
	return ln.Close()
}

// Open listens on address. If the address is in use, the error suggests --listen.
func Open(nw network.Network, address string) (net.Listener, error) {
	ln, err := nw.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: choose another address with --listen HOST:PORT", err)
	}
	return ln, err
}
