// Package daemon has what the processes "cpctl node", "cpctl mirror" and "cpctl gate" share: their signals,
// logs and listeners. Start reading at [SetUpProcess].
//
// Package web runs their HTTP servers, and package monitor serves their health checks and metrics.
package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/sdnotify"
	"github.com/cpctl/cpctl/pkg/store"
)

// SetUpProcess prepares the process for running a server until ctx is done. At each memoryInterval, an idle
// process may return memory to the OS.
func SetUpProcess(ctx context.Context, env *cli.Env, log *slog.Logger, memoryInterval time.Duration) *sdnotify.Manager {
	cli.RestrictUmask(env)
	slog.SetDefault(log)
	manageMemory(ctx, env, log, memoryInterval)
	if err := relaxTimers(); err != nil {
		log.Debug("cannot set the timer slack; the process will use more CPU", "error", err)
	}
	return sdnotify.Find(log)
}

// ErrStopped is returned after a requested stop. It has exit code 0 and no message.
var ErrStopped = cli.Exit(0, nil)

// HintIfInUse adds a hint to err if it means that another process has locked the data directory.
func HintIfInUse(err error, hint string) error {
	if !errors.Is(err, datadir.ErrInUse) {
		return err
	}
	return store.Errorf(cli.CodeOf(err), "%w", err).WithHint("%s", hint)
}

// CheckAddress validates the syntax of an HTTP listen address. It does not try to listen, because an
// unavailable port must not prevent the node from starting.
func CheckAddress(flag, address string) error {
	if address == "" {
		return nil
	}
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil {
		return cli.Usagef("%s: %v", flag, err).WithHint("use HOST:PORT, such as 127.0.0.1:7780")
	}
	return nil
}
