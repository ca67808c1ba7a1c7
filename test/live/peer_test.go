//go:build integration

package live

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/poll"
)

// runAsPeer is the environment variable that makes a node run [peer] instead of
// cpctl, for tests of the network itself.
const runAsPeer = "CPCTL_TEST_PEER"

// peer is an echo server that also saves what it receives in a file. Its Unix
// socket is a proxy: it reads an address from the first line, and relays the
// rest of the connection to that address.
func peer(args []string) error {
	fs := flag.NewFlagSet("peer", flag.ContinueOnError)
	listen, dir := fs.String("listen", "", ""), fs.String("data-dir", "", "")
	fs.String("name", "", "")
	fs.String("advertise", "", "")
	fs.String("heartbeat-timeout", "", "")
	fs.String("election-timeout", "", "")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if err := os.MkdirAll(*dir, 0o700); err != nil {
		return err
	}
	ln, err := net.Listen("tcp", *listen)
	if err != nil {
		return err
	}
	received, err := os.OpenFile(filepath.Join(*dir, "received"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go io.Copy(io.MultiWriter(received, c), c)
		}
	}()
	control, err := net.Listen("unix", filepath.Join(*dir, "cpctl.sock"))
	if err != nil {
		return err
	}
	for {
		c, err := control.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			r := bufio.NewReader(c)
			address, err := r.ReadString('\n')
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", strings.TrimSpace(address))
			if err != nil {
				return
			}
			defer to.Close()
			go io.Copy(to, r)
			io.Copy(c, to)
		}()
	}
}

// peers starts n peers in an empty cluster.
func peers(t *testing.T, c *Cluster, n int) *Cluster {
	t.Helper()
	for range n {
		p := c.Add()
		p.Env = []string{runAsPeer + "=1"}
		p.Start()
		poll.Until(t, Patience, "it listens", func() bool {
			conn, err := net.Dial("unix", strings.TrimPrefix(p.Server(), "unix:"))
			if err == nil {
				conn.Close()
			}
			return err == nil
		})
	}
	return c
}

// echoConn is the dialing end of a connection between two peers.
type echoConn struct {
	t  *testing.T
	to *Node
	net.Conn
}

func call(t *testing.T, from, to *Node) *echoConn {
	conn, err := net.Dial("unix", strings.TrimPrefix(from.Server(), "unix:"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	address := to.address
	if to.advertise != "" {
		address = to.advertise
	}
	fmt.Fprintln(conn, address)
	return &echoConn{t, to, conn}
}

func (k *echoConn) send(s string) {
	if _, err := io.WriteString(k, s); err != nil {
		k.t.Error(err)
	}
}

// wantEcho waits until s is echoed.
func (k *echoConn) wantEcho(s string) {
	k.t.Helper()
	k.SetReadDeadline(time.Now().Add(Patience))
	b := make([]byte, len(s))
	if _, err := io.ReadFull(k, b); err != nil || string(b) != s {
		k.t.Fatalf("heard %q, %v; want %q", b, err, s)
	}
}

// roundTrip sends s and returns the time until it has been echoed.
func (k *echoConn) roundTrip(s string) time.Duration {
	k.t.Helper()
	began := time.Now()
	go k.send(s) // on a slow link, the echo starts before the write returns
	k.wantEcho(s)
	return time.Since(began)
}

func (k *echoConn) arrived(s string) bool {
	b, err := os.ReadFile(filepath.Join(k.to.Dir, "received"))
	return err == nil && strings.Contains(string(b), s)
}
