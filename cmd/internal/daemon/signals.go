package daemon

import (
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// IgnoreHangups keeps a server running after its terminal is closed, so that only SIGTERM and SIGINT
// stop it. SIGHUP is delivered to the returned channel. SIGTTOU is ignored, so that writing to the
// terminal does not suspend a background process (stty tostop).
func IgnoreHangups() <-chan os.Signal {
	signal.Ignore(syscall.SIGHUP, syscall.SIGTTOU) // also unregisters the handler in cmd.Main, which would stop the process

	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	return hangups
}

// exit terminates the process. Tests replace it.
var exit = os.Exit

// StopLimit is the time limit for a graceful shutdown. It is shorter than the 90 seconds after which
// systemd kills the process. Only a hung disk makes a shutdown take this long.
const StopLimit = 60 * time.Second

// ForceExitAfter exits the process with code 1 unless the returned function is called within limit. A
// forced exit is as safe as kill -9: no acknowledged change is lost.
func ForceExitAfter(limit time.Duration, log *slog.Logger, streams *Streams) (stopped func()) {
	late := time.AfterFunc(limit, func() {
		log.Error("shutdown timed out; forcing exit", "after", limit)
		streams.Close()
		exit(1)
	})
	return func() { late.Stop() }
}
