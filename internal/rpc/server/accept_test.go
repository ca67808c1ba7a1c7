package server

import (
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/rpc/local"
)

// scriptedListener fails a number of times, then accepts a number of connections, and then is closed.
type scriptedListener struct {
	net.Listener
	failures, conns int
}

func (l *scriptedListener) Addr() net.Addr { return &net.UnixAddr{Name: "cpctl.sock"} }

func (l *scriptedListener) Accept() (net.Conn, error) {
	if l.failures--; l.failures >= 0 {
		return nil, syscall.EMFILE
	}
	if l.conns--; l.conns >= 0 {
		conn, _ := net.Pipe()
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestAcceptLogsALastingFaultOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := &Server{log: slog.New(slog.NewTextHandler(&log, nil)), host: new(local.Host), conns: map[net.Conn]bool{}}
		served := make(chan net.Conn)
		s.accept(&scriptedListener{failures: 5, conns: 5}, 1, func(conn net.Conn) {
			synctest.Wait() // holds the only slot until the listener is closed
			served <- conn
		})
		<-served
		s.host.Running.Wait()
		assert.Equal(t, 1, strings.Count(log.String(), "cannot accept a connection"), log.String())
		assert.Equal(t, 1, strings.Count(log.String(), "too many connections"), log.String())
	})
}
