package wire

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"time"
)

// Limits on the first line of a connection to the Unix socket.
const (
	preambleLimit = 32 // bytes
	preambleWait  = 5 * time.Second
)

// ReadPreamble reads the first line of a connection to the Unix socket, which selects the protocol
// as ALPN does on the TLS port. HTTP has no preamble, so for HTTP the returned connection replays
// the bytes that were consumed.
func ReadPreamble(conn net.Conn) (net.Conn, string, error) {
	if err := conn.SetReadDeadline(time.Now().Add(preambleWait)); err != nil {
		return conn, "", err
	}

	var line []byte
	for len(line) < preambleLimit {
		var b [1]byte
		if _, err := io.ReadFull(conn, b[:]); err != nil {
			return conn, "", err
		}
		if b[0] == '\n' {
			switch p := string(line); p {
			case ProtocolRPC, ProtocolStream:
				return conn, p, conn.SetReadDeadline(time.Time{})
			}
			break
		}
		line = append(line, b[0])
		if isMethod(line) {
			return &replayConn{conn, line}, ProtocolHTTP, conn.SetReadDeadline(time.Time{})
		}
	}

	return conn, "", fmt.Errorf("unknown protocol %q", line)
}

// isMethod reports whether line is an HTTP method followed by a space.
func isMethod(line []byte) bool {
	method, found := bytes.CutSuffix(line, []byte(" "))
	return found && len(method) > 0 && len(bytes.Trim(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")) == 0
}

// replayConn is a connection that first returns bytes that were already read from it.
type replayConn struct {
	net.Conn
	consumed []byte
}

// Read implements [net.Conn].
func (c *replayConn) Read(b []byte) (int, error) {
	if len(c.consumed) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.consumed)
	c.consumed = c.consumed[n:]
	return n, nil
}
