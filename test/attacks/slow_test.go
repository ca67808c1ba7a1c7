//go:build integration

package attacks

import (
	"encoding/binary"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/test/live"
)

// A peer that sends one byte per second is disconnected: after a few seconds
// during the handshake or the request header, and after 30 seconds within a
// frame, a body or a chunk.
func TestSlowPeerIsDisconnected(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	b := c.write(t)
	before := usageOf(t, c.Nodes[0])
	ci, ada := c.user(access.Reader, "ci", ""), c.user(access.Admin, "ada", "")
	plain := func() net.Conn {
		conn, err := net.Dial("tcp", c.at(0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	socket := func(first string) net.Conn {
		conn, err := net.Dial("unix", c.Nodes[0].Server()[len("unix:"):])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		if _, err := conn.Write([]byte(first)); err != nil {
			t.Fatal(err)
		}
		return conn
	}
	inChunk := c.dial(t, ada, 0, live.ProtocolStream)
	if _, err := inChunk.Write(chunk([]byte(`{"op":"restore","restore":{"request_id":"slow"}}`))); err != nil {
		t.Fatal(err)
	}
	frame := framed(1, "Cluster.Health", make([]byte, 1000))
	piece := chunk(make([]byte, 1000))
	var all sync.WaitGroup
	for _, tt := range []struct {
		where   string
		conn    net.Conn
		payload []byte
		within  time.Duration
	}{
		{"in clear", plain(), []byte("GET / HTTP/1.1"), 5 * time.Second},
		{"in a TLS record", plain(), append([]byte{22, 3, 1, 2, 0, 1, 0, 1, 252}, make([]byte, 500)...), 5 * time.Second},
		{"saying nothing at all", plain(), nil, 5 * time.Second},
		{"in the first line at the socket", socket(""), []byte("cpctl-rpc/1\n"), 5 * time.Second},
		{"in a frame", c.dial(t, ci, 0, live.ProtocolRPC), frame, 30 * time.Second},
		{"in a frame at the socket", socket("cpctl-rpc/1\n"), frame, 30 * time.Second},
		{"in a request of HTTP", c.dial(t, ci, 0, "http/1.1"), []byte("GET /v1/tenants HTTP/1.1"), 5 * time.Second},
		{"in a request of HTTP at the socket", socket("GET /v1/"), []byte("tenants HTTP/1.1"), 5 * time.Second},
		{"in its body", socket("POST /v1/apply HTTP/1.1\r\nHost: node\r\nContent-Length: 1000\r\n\r\n"), make([]byte, 1000), 30 * time.Second},
		{"in what a stream is for", c.dial(t, ci, 0, live.ProtocolStream), piece, 5 * time.Second},
		{"in an archive", inChunk, piece, 30 * time.Second},
	} {
		all.Go(func() {
			gone := make(chan struct{})
			go func() {
				tick := time.NewTicker(time.Second)
				defer tick.Stop()
				for i := 0; i < len(tt.payload); i++ {
					if _, err := tt.conn.Write(tt.payload[i : i+1]); err != nil {
						return
					}
					select {
					case <-tick.C:
					case <-gone:
						return
					}
				}
			}()
			took := wantEnd(t, tt.where, tt.conn, 2*tt.within)
			close(gone)
			t.Logf("%s: let go after %s", tt.where, took.Round(100*time.Millisecond))
		})
	}
	all.Wait()
	b.More(t, 5)
	settles(t, c.Nodes[0], before)
	wantBounded(t, c.Nodes[0], before, 32)
	c.wantNoLeaks(t, b)
}

// chunk encodes b as a chunk of a stream.
func chunk(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}
