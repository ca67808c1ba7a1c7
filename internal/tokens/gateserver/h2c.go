package gateserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"

	"github.com/cpctl/cpctl/internal/tokens/httperror"
)

// h2c is the scheme of an API that speaks HTTP/2 without TLS, as gRPC servers do. The protocol never depends on the
// request, because an HTTP/1 API might take a caller's frames for further requests.
const h2c = "h2c"

const (
	// streamWindow limits the unread data of an HTTP/2 stream. With the defaults of net/http, one upload that the API
	// does not read blocks the caller's whole connection, and an unread response holds 4 MiB.
	streamWindow = 128 << 10
	// connectionWindow limits the unread data of a caller's connection. net/http requires less than 4 MiB.
	connectionWindow = 30 * streamWindow
)

// acceptH2C lets callers use HTTP/2 on a listener without TLS too.
func acceptH2C(s *http.Server) {
	s.Protocols = new(http.Protocols)
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	s.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connectionWindow}
}

// sendH2C makes a transport use HTTP/2 for http URLs.
func sendH2C(t *http.Transport) {
	t.Protocols = new(http.Protocols)
	t.Protocols.SetUnencryptedHTTP2(true)
	t.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindow}
}

// closeOnCancel closes an HTTP/2 response when its request is canceled. The transport does not notice that while
// it waits for the API to read an upload, so a sweep would wait forever.
func closeOnCancel(response *http.Response) {
	if response.ProtoMajor != 2 {
		return
	}
	body := &onceClosedBody{response.Body, sync.OnceValue(response.Body.Close)}
	response.Body = body
	context.AfterFunc(response.Request.Context(), func() { body.Close() }) // every request is canceled when it ends
}

// onceClosedBody ignores a second Close, which would add the unread data to the connection's window again.
type onceClosedBody struct {
	io.Reader
	close func() error
}

func (b *onceClosedBody) Close() error { return b.close() }

// reportLostAPI makes a gRPC response end with UNAVAILABLE if the connection to the API fails. The proxy would reset
// the stream, which clients report as INTERNAL and do not retry.
func (s *Server) reportLostAPI(response *http.Response) {
	if response.ProtoMajor == 2 && httperror.IsGRPC(response.Header) {
		response.Body = &grpcBody{response.Body, response, s}
	}
}

type grpcBody struct {
	io.ReadCloser
	response *http.Response
	server   *Server
}

func (b *grpcBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == nil || err == io.EOF || b.response.Request.Context().Err() != nil || errors.As(err, new(streamReset)) {
		return n, err
	}
	b.server.warn("lost the connection to the API during a gRPC call", "address", b.response.Request.URL.Host, "error", err)
	if b.response.Trailer == nil {
		b.response.Trailer = http.Header{}
	}
	httperror.SetGRPCStatus(b.response.Trailer, "The connection to the API was lost. Please try again later.", http.StatusBadGateway)
	return n, io.EOF
}

// streamReset matches the error for a single stream that the API has reset. net/http does not export that type, but
// lets [errors.As] convert it to any struct with the same fields.
type streamReset struct {
	StreamID, Code uint32
	Cause          error
}

func (streamReset) Error() string { return "the API has reset the stream" }
