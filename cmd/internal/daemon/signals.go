package daemon

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
)

// ignoreHangups keeps a node running after its terminal is closed, so that only SIGTERM and SIGINT
// stop it. SIGHUP is delivered to the returned channel. SIGTTOU is ignored, so that writing to the
// terminal does not suspend a background node (stty tostop).
func ignoreHangups() <-chan os.Signal {
	signal.Ignore(syscall.SIGHUP, syscall.SIGTTOU) // also unregisters the handler in cmd.Main, which would stop the node

	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	return hangups
}

// reopenOnHangup reopens the audit log after each SIGHUP until ctx ends. It is the only
// log file that a node opens itself.
func reopenOnHangup(ctx context.Context, hangups <-chan os.Signal, log *slog.Logger, record *audit.Log) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
			log.Info("SIGHUP: reopening the audit log", "file", record.Path())
			_ = record.Reopen() // Reopen logs its own error, and the next write retries
		}
	}
}

// stopLimit is the time limit for a graceful shutdown. It is shorter than the 90 seconds after which
// systemd kills the process. Only a hung disk makes a shutdown take this long.
const stopLimit = 60 * time.Second

// forceExitAfter exits the process with code 1 unless the returned function is called within limit. A
// forced exit is as safe as kill -9: no acknowledged change is lost.
func forceExitAfter(limit time.Duration, log *slog.Logger, streams *nodeStreams) (stopped func()) {
	late := time.AfterFunc(limit, func() {
		log.Error("shutdown timed out; forcing exit", "after", limit)
		streams.close()
		exit(1)
	})
	return func() { late.Stop() }
}
