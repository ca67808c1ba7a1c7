package daemon

import (
	"log/slog"
	"time"
)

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
