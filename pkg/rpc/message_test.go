package rpc

import (
	"bytes"
	"fmt"
	"net"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// messageKinds returns the type of every message on the wire: the call and response of
// each method, of enrollment, and of streams.
func messageKinds(t *testing.T) map[string]reflect.Type {
	t.Helper()
	kinds := map[string]reflect.Type{
		"enrol call":    reflect.TypeFor[wire.EnrolRequest](),
		"enrol answer":  reflect.TypeFor[wire.Reply[*cluster.Enrolment]](),
		"stream call":   reflect.TypeFor[wire.StreamRequest](),
		"stream answer": reflect.TypeFor[wire.StreamReply](),
	}
	for name, c := range server.Calls {
		call, answer := c.Messages()
		kinds[name+" call"] = reflect.TypeOf(call).Elem()
		kinds[name+" answer"] = reflect.TypeOf(answer).Elem()
	}
	return kinds
}

// isFrame reports whether a message uses the net/rpc codec. The others are
// length-prefixed JSON.
func isFrame(name string) bool { return strings.Contains(name, ".") }

const earlierSeq = 7

// packMessage encodes a message. Encoding may wipe secrets in value.
func packMessage(t *testing.T, name string, value any) []byte {
	t.Helper()
	conn := new(recording)
	var err error
	method, answer := strings.CutSuffix(name, " answer")
	method = strings.TrimSuffix(method, " call")
	switch {
	case !isFrame(name):
		err = wire.WriteJSON(conn, value)
	case answer:
		err = wire.NewCodec(conn, nil).WriteFrame(earlierSeq, "", value)
	default:
		err = wire.NewCodec(conn, nil).WriteFrame(earlierSeq, method, value)
	}
	require.NoError(t, err, name)
	return conn.sent.Bytes()
}

// unpackMessage decodes a message into value.
func unpackMessage(name string, b []byte, value any) error {
	conn := &recording{sent: *bytes.NewBuffer(bytes.Clone(b))}
	if !isFrame(name) {
		return wire.ReadJSON(conn, wire.MaxFrame, value)
	}
	c := wire.NewCodec(conn, nil)
	seq, method, err := c.ReadFrame()
	if err != nil {
		return err
	}
	if seq != earlierSeq || method != "" && !strings.HasPrefix(name, method+" ") {
		return fmt.Errorf("it is read as message %d to %q", seq, method)
	}
	return wire.Decode(c.Body, value)
}

// printable escapes unprintable bytes like \x00.
func printable(b []byte) string {
	var s strings.Builder
	for _, c := range b {
		if c < ' ' || c > '~' || c == '\\' {
			fmt.Fprintf(&s, `\x%02x`, c)
			continue
		}
		s.WriteByte(c)
	}
	return s.String()
}

var escaped = regexp.MustCompile(`\\x[0-9a-f]{2}`)

func unprintable(s string) []byte {
	return escaped.ReplaceAllFunc([]byte(s), func(code []byte) []byte {
		n, err := strconv.ParseUint(string(code[2:]), 16, 8)
		if err != nil {
			panic(err)
		}
		return []byte{byte(n)}
	})
}

// recording is a connection whose reads return what was written to it.
type recording struct {
	net.Conn
	sent bytes.Buffer
}

func (r *recording) Read(b []byte) (int, error)       { return r.sent.Read(b) }
func (r *recording) Write(b []byte) (int, error)      { return r.sent.Write(b) }
func (r *recording) SetReadDeadline(time.Time) error  { return nil }
func (r *recording) SetWriteDeadline(time.Time) error { return nil }
