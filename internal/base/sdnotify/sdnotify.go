// Package sdnotify sends sd_notify(3) messages to systemd, or to another supervisor that has set
// NOTIFY_SOCKET.
package sdnotify

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// Manager sends messages to the service manager, if there is one.
type Manager struct {
	log      *slog.Logger
	watchdog time.Duration // watchdog timeout; 0 if the watchdog is disabled
	warned   sync.Once
}

// claimed is true once [Find] has been called.
var claimed atomic.Bool

// Find returns the service manager that started this process. From then on, child processes must be
// started with [ChildEnviron].
func Find(log *slog.Logger) *Manager {
	claimed.Store(true)
	watchdog, err := daemon.SdWatchdogEnabled(true)
	if err != nil {
		log.Warn("cannot read the watchdog timeout of the service manager", "error", err)
	}
	return &Manager{log: log, watchdog: watchdog}
}

// ChildEnviron returns the environment for a child process. A child of a service must not report in the service's
// name, but the library reads NOTIFY_SOCKET for each message, so the variable cannot be unset. A process
// that sends no messages itself passes the variable on.
func ChildEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return claimed.Load() && strings.HasPrefix(variable, "NOTIFY_SOCKET=")
	})
}

// Status sets the text that "systemctl status" shows. An empty text removes it.
func (m *Manager) Status(text string) { m.notify("STATUS=" + text) }

// Stopping reports that the service has begun to shut down.
func (m *Manager) Stopping() { m.notify(daemon.SdNotifyStopping) }

// notify sends a message, but waits only briefly in case the service manager is not reading.
func (m *Manager) notify(state string) {
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		m.send(state)
	}()
	select {
	case <-sent:
	case <-time.After(time.Second):
	}
}

// send sends a message, and blocks while the service manager's queue is full. It logs only the first error.
func (m *Manager) send(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		m.warned.Do(func() { m.log.Warn("cannot notify the service manager", "error", err) })
	}
}

// Ready reports that the service has started, and then sends watchdog pings until ctx is done. The pings
// do not depend on the cluster's health, because a restart would not help a node without a leader.
func (m *Manager) Ready(ctx context.Context) {
	m.notify(daemon.SdNotifyReady)
	if m.watchdog == 0 {
		return
	}
	go func() {
		tick := time.NewTicker(m.watchdog / 3)
		defer tick.Stop()
		for {
			m.send(daemon.SdNotifyWatchdog)
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}()
}
