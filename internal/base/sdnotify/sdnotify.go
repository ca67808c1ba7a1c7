// Package sdnotify sends sd_notify(3) messages to systemd, or to another supervisor that has set
// NOTIFY_SOCKET.
package sdnotify

import (
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"
)

// Manager is a connection to the service manager. The zero value does nothing.
type Manager struct {
	conn     net.Conn
	watchdog time.Duration // watchdog timeout; 0 if the watchdog is disabled
}

// Find connects to the service manager that started this process, if any. It unsets
// the environment variables so that child processes do not inherit them.
func Find(log *slog.Logger) *Manager {
	address, interval, pid := os.Getenv("NOTIFY_SOCKET"), os.Getenv("WATCHDOG_USEC"), os.Getenv("WATCHDOG_PID")
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"} {
		os.Unsetenv(name)
	}
	if address == "" {
		return new(Manager)
	}

	conn, err := net.Dial("unixgram", address) // package net treats a leading @ as an abstract socket
	if err != nil {
		log.Warn("cannot connect to the service manager to report readiness", "error", err)
		return new(Manager)
	}
	m := &Manager{conn: conn}
	if us, err := strconv.ParseInt(interval, 10, 64); err == nil && us > 0 && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		m.watchdog = time.Duration(us) * time.Microsecond
	}
	return m
}

// Status sets the text that "systemctl status" shows. An empty text removes it.
func (m *Manager) Status(text string) { m.notify("STATUS=" + text) }

// Stopping reports that the service has begun to shut down.
func (m *Manager) Stopping() { m.notify("STOPPING=1") }

// notify sends a message, with a short deadline in case the service manager is not reading. Errors
// are ignored: a lost message shows up as a timeout in the service manager.
func (m *Manager) notify(state string) {
	if m.conn != nil && m.conn.SetWriteDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = m.conn.Write([]byte(state))
	}
}

// Ready reports that the service has started, and then sends watchdog pings until ctx is done. The pings
// do not depend on the cluster's health, because a restart would not help a node without a leader.
func (m *Manager) Ready(ctx context.Context) {
	m.notify("READY=1")
	if m.watchdog == 0 {
		return
	}
	go func() {
		tick := time.NewTicker(m.watchdog / 3)
		defer tick.Stop()
		for {
			m.notify("WATCHDOG=1")
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}()
}
