package gateserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
)

// Streams that only wait for notifications never finish, so a restart would wait for them while nobody is served.
// They end when the listener closes, and their clients open them again. The response to a tool call may be an
// event stream too, but ending it would lose the result.

const eventStream = "text/event-stream"

var errStopping = errors.New("the gate is stopping")

func isSubscription(r *http.Request) bool {
	return r.Header.Get("Mcp-Method") == "subscriptions/listen"
}

// asksForNotifications recognizes a stream by its request, because some APIs send no header before the first event.
func asksForNotifications(r *http.Request) bool {
	return isSubscription(r) || (r.Method == http.MethodGet && r.Header.Get("Accept") == eventStream)
}

// cancelAfter returns a request that is canceled with the given cause when trigger is done.
func cancelAfter(trigger context.Context, r *http.Request, cause error) (_ *http.Request, finished func()) {
	ctx, cancel := context.WithCancelCause(r.Context())
	forget := context.AfterFunc(trigger, func() { cancel(cause) })
	return r.WithContext(ctx), func() { forget(); cancel(nil) }
}

func isEventStream(status int, h http.Header) bool {
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	return status == http.StatusOK && strings.EqualFold(strings.TrimSpace(mediaType), eventStream)
}

// endOnStop makes a stream of notifications end when the listener closes.
func (s *Server) endOnStop(response *http.Response) {
	isStream := isEventStream(response.StatusCode, response.Header)
	if r, body := response.Request, response.Body; isStream && (r.Method == http.MethodGet || isSubscription(r)) {
		response.Body = &stoppableBody{body, s.stopping, stopError(r), context.AfterFunc(s.stopping, func() { body.Close() })}
	}
}

// stopError returns the error with which a stop ends the response to r. MCP's streams end cleanly, because its
// clients give up on a stream that has failed a few times. Any other stream may be an export, whose caller must
// not take a part for the whole.
func stopError(r *http.Request) error {
	if isSubscription(r) || r.Header.Get("Mcp-Session-Id") != "" || r.Header.Get("Mcp-Protocol-Version") != "" {
		return io.EOF
	}
	return context.Canceled // the proxy aborts the response, and logs nothing
}

// stoppableBody returns stopErr from a read that a stop has interrupted.
type stoppableBody struct {
	io.ReadCloser
	stopping context.Context
	stopErr  error
	forget   func() bool
}

func (b *stoppableBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF && b.stopping.Err() != nil {
		err = b.stopErr
	}
	return n, err
}

func (b *stoppableBody) Close() error {
	b.forget()
	return b.ReadCloser.Close()
}
