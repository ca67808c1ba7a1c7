package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// roundTrips holds the delays between three regions. Region 0 is in the middle.
var roundTrips = [3][3]time.Duration{
	{0, 80 * time.Millisecond, 150 * time.Millisecond},
	{80 * time.Millisecond, 0, 220 * time.Millisecond},
	{150 * time.Millisecond, 220 * time.Millisecond, 0},
}

// links delays the connections between processes in different regions. Each node advertises the
// address of a relay, which finds out in /proc which process has connected.
type links struct {
	regions   sync.Map // *nodes.Process -> int
	listeners []net.Listener
}

// place assigns a process to a region. Connections of other processes have no delay.
func (l *links) place(p *nodes.Process, region int) { l.regions.Store(p, region) }

func (l *links) close() {
	for _, listener := range l.listeners {
		listener.Close()
	}
}

// relay returns an address that leads to target, which is in the given region.
func (l *links) relay(target string, region int) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	l.listeners = append(l.listeners, listener)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(conn, target, region)
		}
	}()
	return listener.Addr().String(), nil
}

func (l *links) serve(in net.Conn, target string, region int) {
	defer in.Close()
	accepted := time.Now()
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}

	// A process may connect before it is placed, so keep looking for the owner until it is known.
	socket := peerSocket(in)
	newDelay := func() func() time.Duration {
		from := -1
		return func() time.Duration {
			if from < 0 {
				from = l.regionOf(socket)
			}
			if from < 0 {
				return 0
			}
			return roundTrips[from][region] / 2
		}
	}
	delay := newDelay()
	time.Sleep(time.Until(accepted.Add(2 * delay()))) // the TCP handshake
	go copyDelayed(out, in, delay)
	copyDelayed(in, out, newDelay())
}

// peerSocket returns the name that /proc/PID/fd has for the other end of a loopback connection.
func peerSocket(conn net.Conn) string {
	port := func(addr net.Addr) string { return fmt.Sprintf(":%04X", addr.(*net.TCPAddr).Port) }
	from, to := port(conn.RemoteAddr()), port(conn.LocalAddr())
	for range 5 { // the table can omit a socket while others are opened and closed
		table, _ := os.ReadFile("/proc/net/tcp")
		for line := range strings.Lines(string(table)) {
			if f := strings.Fields(line); strings.HasSuffix(f[1], from) && strings.HasSuffix(f[2], to) {
				return "socket:[" + f[9] + "]"
			}
		}
	}
	conn.Close() // a connection without its delay would falsify the results
	return ""
}

// regionOf returns the region of the process that owns a socket, or -1.
func (l *links) regionOf(socket string) int {
	for p, region := range l.regions.Range {
		if slices.Contains(p.(*nodes.Process).OpenFiles(), socket) {
			return region.(int)
		}
	}
	return -1
}

// copyDelayed copies src to dst, and then closes dst.
func copyDelayed(dst, src net.Conn, delay func() time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			n, err := src.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay())}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		dst.Write(c.data) // after an error, the opposite direction closes src
	}
	dst.Close()
}
