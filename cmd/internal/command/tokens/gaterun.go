package tokens

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/internal/base/ballast"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/tokens/gateserver"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	// gateStartWait is how long a gate waits for the cluster before it uses its stored copy, which may lack revocations.
	gateStartWait = 5 * time.Second
	// gateStartAge is the age up to which a state from the cluster ends that wait. A member that is cut off sends an older one.
	gateStartAge = 3 * time.Second
	// gateTokenInterval is the delay between checks of whether an unusable token has been replaced.
	gateTokenInterval = 100 * time.Millisecond
	// gateDrainTime is how long requests in progress may take after the listener is closed.
	gateDrainTime = 10 * time.Second
)

// runningGate is a gate's server and its mirror.
type runningGate struct {
	server *gateserver.Server
	mirror *mirror.Mirror

	expired           chan struct{} // wakes watchToken
	synced            atomic.Bool   // a state from the cluster has been published
	serving, draining atomic.Bool
}

// enforce is the mirror's [mirror.Config.Enforce].
func (g *runningGate) enforce(ctx context.Context) error {
	g.synced.Store(true)
	return g.server.Sweep(ctx)
}

// status is that of the mirror, with the server's reasons for not being ready.
func (g *runningGate) status() mirror.Status {
	s := g.mirror.Status()
	switch err := g.server.Ready(); {
	case g.draining.Load():
		s.NotReady = "the gate is stopping"
	case s.NotReady == "" && !g.serving.Load():
		s.NotReady = "waiting for the cluster"
	case s.NotReady == "" && err != nil:
		s.NotReady = err.Error()
	}
	return s
}

// awaitCluster returns when the gate's files are current and were confirmed after notBefore, after gateStartWait, or
// when ctx is done. It returns an error if the gate must not use its stored copy, because its token is unusable.
func (g *runningGate) awaitCluster(ctx context.Context, notBefore time.Time) error {
	for start := time.Now(); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		s := g.mirror.Status()
		if g.synced.Load() && s.AgeKnown && s.Age <= min(gateStartAge, time.Since(notBefore)) {
			return nil
		}
		if time.Since(start) > gateStartWait {
			if s.TokenErr == nil {
				slog.Warn("no member has confirmed the state; deciding with the stored copy, if there is one")
			}
			return s.TokenErr
		}
	}
	return ctx.Err()
}

// tokenExpired is the mirror's [mirror.Config.TokenExpired].
func (g *runningGate) tokenExpired() { loop.Wake(g.expired) }

// watchToken suspends the server whenever the token is unusable, until ctx is done. tokenErr is the error at startup, if any.
func (g *runningGate) watchToken(ctx context.Context, tokenErr error) {
	for {
		if tokenErr != nil {
			g.suspendUntilToken(ctx, tokenErr)
		}
		select {
		case <-ctx.Done():
			return
		case <-g.expired:
			tokenErr = g.mirror.Status().TokenErr
		}
	}
}

// suspendUntilToken refuses all requests until the token is usable. The gate then waits for the cluster as it does
// at startup, so that fixing the file does not briefly admit revoked callers.
func (g *runningGate) suspendUntilToken(ctx context.Context, tokenErr error) {
	g.server.Suspend()
	slog.Error("refusing all requests until the token file is usable", "error", tokenErr,
		"hint", "the gate rereads the file; to create a token: cpctl token create --role gate")
	for ; ctx.Err() == nil; time.Sleep(gateTokenInterval) {
		if g.mirror.Status().TokenErr == nil && g.awaitCluster(ctx, time.Now()) == nil {
			g.server.Resume()
			slog.Info("the token file is usable; checking requests again")
			return
		}
	}
}

// run runs a gate until ctx is done.
func (f *gateOptions) run(ctx context.Context, env *cli.Env, streams *daemon.Streams) error {
	// 1. Open the listeners, the mirror and the server.
	serverConfig, warnings, err := f.serverConfig(env)
	if err != nil {
		return err
	}
	if f.accessLog {
		serverConfig.AccessLog = gateserver.NewAccessLog(streams.Out)
		defer serverConfig.AccessLog.Flush()
	}
	config, err := f.mirrorConfig(env)
	if err != nil {
		return err
	}
	running, stopMirror := context.WithCancel(context.WithoutCancel(ctx))
	defer stopMirror()
	manager := daemon.SetUpProcess(running, env, config.Log, mirrorMemoryInterval)
	ballast.Allocate()
	for _, warning := range warnings {
		config.Log.Warn(warning)
	}
	listeners, err := f.openListeners(serverConfig.APIs)
	if err != nil {
		return err
	}
	defer listeners.close()

	g, published := &runningGate{expired: make(chan struct{}, 1)}, make(chan struct{})
	config.TokenExpired = g.tokenExpired
	if !f.estimateAge { // the cluster relies on this limit, which an estimate cannot promise
		config.MaxAge = f.maxAge
	}
	config.Enforce, config.Ready = g.enforce, func(mirror.Status) { close(published) }
	if g.mirror, err = mirror.Open(config); err != nil {
		return err
	}
	files, err := reader.Open(config.DataDir)
	if err == nil {
		files.MaxAge, files.EstimateAge = f.maxAge, f.estimateAge
		g.server, err = gateserver.New(reader.NewCache(files), serverConfig)
	}
	if err != nil {
		return errors.Join(err, g.mirror.Close())
	}
	if f.http != "" {
		defer monitorGate(monitor.Options{Address: f.http, Version: config.Version, Log: config.Log}, g.status, g.server).Close()
	}

	// 2. Follow the cluster, and serve. Until then, connections wait in the listeners' queues.
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	mirrorErr, serveErr := make(chan error, 1), make(chan error, len(listeners))
	go func() { mirrorErr <- g.mirror.Run(running); fail() }()
	if err := g.awaitCluster(ctx, time.Time{}); ctx.Err() == nil {
		if err != nil {
			g.server.Suspend() // before the first request
		}
		go g.watchToken(running, err)
		go freshness.Watch(running, config.Log, files.MaxAge, files.EstimatedAge)
		g.serving.Store(true)
		for name, l := range listeners {
			go func() { serveErr <- listenerError(name, g.server.Serve(name, l)); fail() }()
		}
		select {
		case <-published:
			scheme := "http"
			if serverConfig.Certificate != nil {
				scheme = "https"
			}
			g.server.LogProblems()
			fmt.Fprintln(env.Out, listeners.readyLine(scheme))
			serverConfig.AccessLog.Flush() // it has held back its lines until now
			manager.Ready(running)
		case <-ctx.Done():
		}
	}
	<-ctx.Done()

	// 3. Stop. The mirror goes last, so that changes are enforced for as long as requests are served.
	config.Log.Info("stopping")
	manager.Stopping()
	defer daemon.ForceExitAfter(f.shutdownDelay+daemon.StopLimit, config.Log, streams)()
	g.draining.Store(true)
	g.server.Drain()
	if len(serveErr) > 0 {
		err = <-serveErr
	} else if g.serving.Load() && len(mirrorErr) == 0 {
		time.Sleep(f.shutdownDelay)
	}
	grace, cancel := context.WithTimeout(running, gateDrainTime)
	defer cancel()
	g.server.Shutdown(grace)
	stopMirror()
	if err := errors.Join(err, <-mirrorErr, g.mirror.Close()); err != nil {
		return err
	}
	return daemon.ErrStopped
}
