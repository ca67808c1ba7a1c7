package wire

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// timedConn records its read deadline.
type timedConn struct {
	net.Conn
	data     bytes.Buffer
	deadline time.Time
}

func (c *timedConn) Read(b []byte) (int, error)        { return c.data.Read(b) }
func (c *timedConn) SetReadDeadline(t time.Time) error { c.deadline = t; return nil }

// Without a deadline for each chunk, a peer that sends nothing would hold a
// stream open for an hour.
func TestEachChunkHasADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &timedConn{}
		if err := WriteChunk(&c.data, []byte("chunk")); err != nil {
			t.Fatal(err)
		}
		if _, err := readChunk(DeadlineConn{Conn: c}, 10, nil); err != nil {
			t.Fatal(err)
		}
		if left := time.Until(c.deadline); left <= 0 || left > StreamStall {
			t.Errorf("the chunk has %s to arrive, want %s", left, StreamStall)
		}
	})
}
