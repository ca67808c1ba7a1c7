package wire

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzPreamble checks that a socket connection starts with one of two protocol names
// or an HTTP method, and that no further bytes are consumed.
func FuzzPreamble(f *testing.F) {
	for _, s := range []string{ProtocolRPC + "\n", ProtocolStream + "\nabc", "GET / HTTP/1.1\r\n\r\n", "\n", "", ProtocolRPC} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		server, client := net.Pipe()
		defer server.Close()
		go func() { client.Write(b); client.Close() }()
		conn, p, err := ReadPreamble(server)
		if err != nil {
			return
		}
		if p == ProtocolHTTP {
			if whole, err := io.ReadAll(conn); err != nil || !bytes.Equal(whole, b) {
				t.Fatalf("of the request %q there is %q, %v", b, whole, err)
			}
			return
		}
		require.Contains(t, []string{ProtocolRPC, ProtocolStream}, p, "the protocol of %q", b)
		require.True(t, bytes.HasPrefix(b, []byte(p+"\n")), "%q was taken for %q", b, p)
		if rest, err := io.ReadAll(server); err != nil || !bytes.Equal(rest, b[len(p)+1:]) {
			t.Fatalf("after %q comes %q, %v", b, rest, err)
		}
	})
}
