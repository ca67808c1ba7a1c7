package sdnotify

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/support/tempdir"
)

// A hung service manager must not block the service.
func TestSystemdNotifyDoesNotBlockOnAFullSocket(t *testing.T) {
	address := &net.UnixAddr{Name: filepath.Join(tempdir.Short(t), "notify"), Net: "unixgram"}
	manager, err := net.ListenUnixgram("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	conn, err := net.DialUnix("unixgram", nil, address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for err == nil { // fill the socket's queue
		conn.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
		_, err = conn.Write([]byte("WATCHDOG=1"))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}

	t.Setenv("NOTIFY_SOCKET", address.Name)
	returned := make(chan bool)
	go func() {
		Find(slog.New(slog.DiscardHandler)).Ready(t.Context())
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(time.Minute):
		t.Error("the service waits for it")
	}
}
