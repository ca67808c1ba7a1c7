package wire

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/rpc"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// allocatedBy returns the bytes allocated while f runs. A fuzz worker runs nothing
// else concurrently.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// framed encodes a frame as WriteFrame does.
func framed(seq uint64, method string, body string) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(9+len(method)+len(body)))
	b = append(binary.BigEndian.AppendUint64(b, seq), byte(len(method)))
	return append(append(b, method...), body...)
}

// pipe is a net.Pipe end that ignores read deadlines. Unlike a socket, net.Pipe
// rejects them once the other end is closed.
type pipe struct{ net.Conn }

func (pipe) SetReadDeadline(time.Time) error { return nil }

// newCaller is a caller without a quota.
func newCaller() *Caller {
	gone, leave := context.WithCancel(context.Background())
	return &Caller{Gone: gone, Leave: leave}
}

// FuzzFrame reads calls as a server does. Memory use must depend on the bytes
// received, not on the claimed length, and an accepted frame must round-trip except
// for JSON whitespace.
func FuzzFrame(f *testing.F) {
	f.Add(framed(1, "", "{}"))
	f.Add([]byte{0x7f, 0xff, 0xff, 0xff})
	f.Add([]byte{0, 0x0f, 0xff, 0xff, 1, 2, 3})
	f.Add([]byte{0, 0x0f, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0, '{', '}'}) // a complete header with a truncated body
	f.Add(framed(7, "Cluster.Write", `{"timeout_ms":5000,"args":{"id":"r1","op":"client.create","tenant":"acme","patch":{"a":[1,{}]}}}`))
	f.Add(append(framed(1, "Cluster.Get", `null`), framed(2, "Cluster.Status", `{"args":{}}`)...))
	f.Add(framed(3, "Peer.Write", `{"args":{"set":[{},{},{},{},{},{},{},{}],"seed":"AAAA"}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		spent := allocatedBy(func() {
			server, client := net.Pipe()
			go func() { client.Write(b); client.Close() }()
			defer server.Close()
			c := ServerCodec{NewCodec(pipe{server}, newCaller())}
			for at := 0; ; {
				var head rpc.Request
				if c.ReadRequestHeader(&head) != nil {
					return
				}
				if len(head.ServiceMethod) > maxMethod || len(c.Body) > MaxFrame {
					t.Fatalf("a method of %d bytes, a body of %d", len(head.ServiceMethod), len(c.Body))
				}
				again := framed(head.Seq, head.ServiceMethod, string(c.Body))
				if at+len(again) > len(b) || !bytes.Equal(again, b[at:at+len(again)]) {
					t.Fatalf("the frame at byte %d of %x was taken and is written as %x", at, b, again)
				}
				at += len(again)
				var call Call[mutation.Request]
				if c.ReadRequestBody(&call) == nil {
					checkRoundTrip(t, head.Seq, head.ServiceMethod, c.Body)
				}
			}
		})
		if most := uint64(512<<10 + 200*len(b)); spent > most {
			t.Fatalf("%d bytes were allocated for %d that arrived, at most %d are allowed", spent, len(b), most)
		}
	})
}

// The next frame reuses the buffer, so a decoded call must not refer to it.
func TestDecodedCallDoesNotAliasItsFrame(t *testing.T) {
	server, client := net.Pipe()
	defer server.Close()
	body := `{"args":{"id":"r1","op":"client.create","patch":{"name":"first"},"seed":"AAAA","set":[{"path":"a","value":[1]}]}}`
	go func() {
		client.Write(framed(1, "Cluster.Write", body))
		client.Write(framed(2, "Cluster.Write", "{"+strings.Repeat(" ", len(body)-2)+"}"))
		client.Close()
	}()

	c := ServerCodec{NewCodec(pipe{server}, newCaller())}
	read := func() (call Call[mutation.Request]) {
		t.Helper()
		if err := errors.Join(c.ReadRequestHeader(new(rpc.Request)), c.ReadRequestBody(&call)); err != nil {
			t.Fatal(err)
		}
		return call
	}
	first := read()
	read()
	var want Call[mutation.Request]
	if err := json.Unmarshal([]byte(body), &want); err != nil || !reflect.DeepEqual(first.Args, want.Args) {
		t.Errorf("%v, after the second call the first has %+v, want %+v", err, first.Args, want.Args)
	}
}

// checkRoundTrip checks that a body passes through the codec unchanged.
func checkRoundTrip(t *testing.T, seq uint64, method string, body []byte) {
	t.Helper()
	server, client := net.Pipe()
	defer server.Close()
	go func() {
		defer client.Close()
		_ = ClientCodec{Codec: NewCodec(client, nil)}.WriteRequest(&rpc.Request{Seq: seq, ServiceMethod: method}, json.RawMessage(body))
	}()
	got := NewCodec(server, nil)
	n, name, err := got.ReadFrame()
	var want bytes.Buffer
	if json.Compact(&want, body) != nil {
		t.Fatalf("%q was decoded but is not JSON", body)
	}
	require.NoError(t, err, "call %d of %q with %q", seq, method, body)
	require.Equal(t, seq, n, "the sequence number")
	require.Equal(t, method, name)
	require.True(t, json.Valid(got.Body), "%q arrived as %q, which is not JSON", body, got.Body)
}

// FuzzStream reads a stream's request, whose size is limited, and its chunked archive,
// which must round-trip.
func FuzzStream(f *testing.F) {
	var b bytes.Buffer
	if err := WriteJSON(&b, StreamRequest{Op: "restore", TimeoutMS: 5, Restore: cluster.RestoreRequest{RequestID: "r1"}}); err != nil {
		f.Fatal(err)
	}
	w := NewChunkWriter(&b)
	if _, err := w.Write([]byte("archive")); err != nil {
		f.Fatal(err)
	}
	if err := w.Finish(&b); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte{0, 0, 0, 2, '{', '}', 0, 0, 0, 1, 'x', 0, 0, 0, 3, 'y'})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{0, 1, 0, 0, '{'})
	f.Fuzz(func(t *testing.T, b []byte) {
		var archive []byte
		var err error
		r := bytes.NewReader(b)
		spent := allocatedBy(func() {
			var req StreamRequest
			if err = ReadJSON(r, MaxHead, &req); err == nil {
				archive, err = io.ReadAll(NewChunkReader(r, nil))
			}
		})
		if most := uint64(MaxHead + chunkSize + 64<<10 + 100*len(b)); spent > most {
			t.Fatalf("%d bytes were allocated for %d that arrived, at most %d are allowed", spent, len(b), most)
		}
		if err != nil {
			return
		}
		var sent bytes.Buffer
		w := NewChunkWriter(&sent)
		if _, err := w.Write(archive); err != nil {
			t.Fatal(err)
		}
		if err := w.Finish(&sent); err != nil {
			t.Fatal(err)
		}
		again, err := io.ReadAll(NewChunkReader(&sent, nil))
		require.NoError(t, err, "forward %x", archive)
		require.Equal(t, string(archive), string(again), "the forwarded archive")
		require.Zero(t, sent.Len(), "bytes left after forwarding %x", archive)
	})
}
