package usage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// SocketName is the name of the socket next to data/. docs/servers/file-format.md describes its protocol.
const SocketName = "data.usage"

const (
	maxConnections = 16               // further ones wait in the kernel's queue
	connectionTime = 30 * time.Second // for all reports of one connection
)

// Socket describes where a node or mirror receives reports.
type Socket struct {
	Dir     string // parent directory of data/
	Group   int    // group that may report; 0 for none
	Network network.Network
	Log     *slog.Logger

	// Report adds uses to a table, and returns how many it accepted. It must not keep the slice.
	Report func([]cluster.Use) int
}

// Listen receives reports until stop is called. Reports are optional, so it only logs an error.
func Listen(s Socket) (stop func()) {
	path := filepath.Join(s.Dir, SocketName)
	listener, err := s.listen(path)
	if err != nil {
		s.Log.Warn("cannot receive reports of client use", "path", path, "error", err)
		return func() {}
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	slots := make(chan struct{}, maxConnections)
	running.Go(func() {
		for ctx.Err() == nil {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				time.Sleep(100 * time.Millisecond) // probably out of file descriptors
				continue
			}
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				defer context.AfterFunc(ctx, func() { conn.Close() })()
				s.serve(conn)
			})
		}
	})
	return func() {
		cancel()
		listener.Close()
		running.Wait()
	}
}

// listen creates the socket. The caller has locked s.Dir, so an existing socket is a leftover.
func (s *Socket) listen(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		os.Remove(path) // if this fails, so does Listen
	}
	if path[0] == '@' { // package net would create an abstract socket, which anyone can use
		path = "./" + path
	}
	if len(path) > platform.MaxSocketPath {
		return nil, fmt.Errorf("a socket's path can have at most %d bytes; use a shorter --files-dir", platform.MaxSocketPath)
	}
	listener, err := s.Network.Listen("unix", path)
	if err != nil {
		return nil, datadir.ExplainSocket(err)
	}

	mode := fs.FileMode(0o600)
	if s.Group != 0 {
		mode, err = 0o660, os.Lchown(path, -1, s.Group)
	}
	if err == nil {
		err = datadir.Restrict(path, mode) // the mode is this socket's only access control
	}
	if err != nil {
		listener.Close()
		return nil, err
	}
	return listener, nil
}

// serve reads the reports of one connection, and responds with a summary.
func (s *Socket) serve(conn net.Conn) {
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(connectionTime))
	accepted := 0
	lines, err := readLines(conn, func(uses []cluster.Use) { accepted += s.Report(uses) })
	if err != nil {
		s.Log.Debug("cannot read reports of client use", "error", err)
		return
	}
	fmt.Fprintf(conn, "{\"accepted\":%d,\"ignored\":%d}\n", accepted, lines-accepted)
}
