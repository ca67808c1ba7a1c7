package network

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// raceDelay is how long an address of a host may take before the next one is tried too (RFC 8305).
const raceDelay = 300 * time.Millisecond

var errHandshakeClosed = errors.New("closed the connection during the TLS handshake")

// A Dialer opens the TLS connections of commands, nodes, mirrors and gates, and those to Redis.
type Dialer struct {
	// Timeout limits the TCP handshake and the TLS handshake separately, because each takes a round
	// trip. It does not cover the lookup, which takes five seconds if the first name server is down.
	Timeout time.Duration

	// Lookup and Connect default to the methods of the context's [Network]; see [NewContext].
	Lookup  func(ctx context.Context, host string) ([]string, error)
	Connect func(ctx context.Context, network, address string) (net.Conn, error)
}

// DialTLS connects to HOST:PORT and completes the TLS handshake. A failure to connect is a [*net.OpError] whose
// Op is "dial". That includes a connection that closes during the handshake, as that of a tunnel without a
// target does.
func (d Dialer) DialTLS(ctx context.Context, address string, config *tls.Config) (*tls.Conn, error) {
	raw, err := d.DialTCP(ctx, address)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		if closedByPeer(err) {
			err = &net.OpError{Op: "dial", Net: "tcp", Addr: raw.RemoteAddr(), Err: errHandshakeClosed}
		}
		return nil, err
	}
	return conn, nil
}

func closedByPeer(err error) bool {
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return ended || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// DialTCP is like [Dialer.DialTLS] without the TLS handshake.
func (d Dialer) DialTCP(ctx context.Context, address string) (net.Conn, error) {
	if d.Lookup == nil {
		d.Lookup = LookupHost
	}
	if d.Connect == nil {
		d.Connect = fromContext(ctx).DialContext
	}

	addresses, err := d.resolve(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return d.race(ctx, addresses)
}

// resolve returns IP:PORT for each address of the host in HOST:PORT.
func (d Dialer) resolve(ctx context.Context, address string) (addresses []string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return []string{address}, nil
	}

	ips, err := d.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip, port))
	}
	return addresses, nil
}

// race returns the first TCP connection to one of the addresses. Each attempt starts when the previous one has
// failed or has taken raceDelay, so that a broken IPv6 route does not cost a whole timeout. [net.Dialer] races
// too, but cannot leave the lookup out of its timeout.
func (d Dialer) race(ctx context.Context, addresses []string) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	results, decided := make(chan result), make(chan struct{})
	defer close(decided)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	attempt := func(address string) {
		ctx, cancel := context.WithTimeout(ctx, d.Timeout)
		defer cancel()
		conn, err := d.Connect(ctx, "tcp", address)
		select {
		case results <- result{conn, err}:
		case <-decided:
			if err == nil {
				conn.Close()
			}
		}
	}

	var failure error
	for started, failed := 0, 0; failed < len(addresses); {
		var overdue <-chan time.Time
		if started < len(addresses) {
			go attempt(addresses[started])
			started, overdue = started+1, time.After(raceDelay)
		}
		select {
		case <-overdue:
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			failed++
			if failure == nil || os.IsTimeout(r.err) { // the caller may want to allow more time
				failure = r.err
			}
		}
	}
	return nil, failure
}
