package limit

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func TestConnectionLimitClosesACallersOldestConnection(t *testing.T) {
	c := &Conns{Max: 3}
	var far []net.Conn // the remote ends of the connections
	var remove []func()
	add := func(caller string) {
		a, b := net.Pipe()
		t.Cleanup(func() { a.Close(); b.Close() })
		far = append(far, b)
		remove = append(remove, c.Add(caller, a))
	}
	closed := func(conn net.Conn, within time.Duration) bool {
		conn.SetReadDeadline(time.Now().Add(within))
		_, err := conn.Read(make([]byte, 1))
		return errors.Is(err, io.EOF)
	}

	add("n3")
	for range c.Max {
		add("n2")
	}
	if closed(far[1], time.Millisecond) {
		t.Fatal("one is closed before there are too many")
	}
	add("n2")
	if !closed(far[1], 10*time.Second) {
		t.Error("the oldest is still open")
	}
	for _, n := range []int{0, 2, 3, 4} {
		if closed(far[n], time.Millisecond) {
			t.Errorf("connection %d is closed, too", n)
		}
	}

	left := 0
	c.Each("n2", func(net.Conn) { left++ })
	c.Each("n4", func(net.Conn) { left++ })
	if left != c.Max {
		t.Errorf("%d connections are counted, want %d", left, c.Max)
	}

	for range 2 { // removing is idempotent
		for _, f := range remove {
			f()
		}
	}
	if len(c.byCaller) != 0 {
		t.Errorf("%d callers are still counted", len(c.byCaller))
	}
}

func TestRemovedConnectionNoLongerCountsTowardTheLimit(t *testing.T) {
	c := &Conns{Max: 2}
	add := func() (remove func(), far net.Conn) {
		a, b := net.Pipe()
		t.Cleanup(func() { a.Close(); b.Close() })
		return c.Add("", a), b
	}

	_, oldest := add()
	remove, _ := add()
	remove()
	add()
	oldest.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := oldest.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
		t.Error("the oldest is closed, though there was room")
	}
}
