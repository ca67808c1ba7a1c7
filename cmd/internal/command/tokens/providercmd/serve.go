package providercmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
	"github.com/cpctl/cpctl/internal/base/memorylimit"
	"github.com/cpctl/cpctl/internal/base/sdnotify"
	"github.com/cpctl/cpctl/internal/tokens/ssoprovider"
	"github.com/cpctl/cpctl/internal/tokens/ssoprovider/statedir"
	"github.com/cpctl/cpctl/pkg/provider/redisstore"
)

// run checks or serves the provider that the flags describe.
func (c *config) run(ctx context.Context, stdout io.Writer) error {
	switch {
	case c.redisURL != "":
		redis, err := openRedis(c.redisURL, c.redisPasswordFile)
		if err != nil {
			return exitError{err, exitUsage}
		}
		defer redis.Close()
		c.Redis, redis.AllowNoAOF = redis, c.redisAllowNoAOF
	case c.stateDir != "" && c.check: // a provider may be running, or may later run as another user
		c.StateError = statedir.Check(c.stateDir)
	case c.stateDir != "":
		state, err := statedir.Open(c.stateDir)
		if err != nil {
			return exitError{fmt.Errorf("--state-dir: %w", err), exitFailure}
		}
		defer state.Close()
		c.State, c.SecretKeyFile = state, cmp.Or(c.SecretKeyFile, state.KeyFile())
	}
	p, err := ssoprovider.New(c.Config)
	if err != nil {
		return exitError{err, exitUsage}
	}
	defer p.Close()
	envvars.LogUnknownToProvider(slog.Default(), p.SecretVariables())

	if !c.check {
		if err := c.serve(ctx, p, stdout); err != nil {
			return exitError{err, exitFailure}
		}
		return nil
	}
	switch problems, err := p.Check(ctx, stdout); {
	case err != nil:
		return exitError{err, exitUnavailable}
	case problems > 0:
		return exitError{errors.New("the check found problems"), exitFindings}
	}
	return nil
}

func openRedis(url, passwordFile string) (_ *redisstore.Store, err error) {
	password := func() string { return "" }
	if passwordFile != "" {
		if password, err = ssoprovider.WatchSecret(passwordFile); err != nil {
			return nil, fmt.Errorf("--redis-password-file: %w", err)
		}
	}
	return redisstore.OpenFunc(url, password)
}

const (
	// shutdownTime is how long running requests may take after the listener is closed. A login can wait for
	// several slow responses of the SSO.
	shutdownTime = 40 * time.Second
	// idleTimeout exceeds the 600 seconds for which Google's load balancers keep a connection. If the provider
	// closed it first, a request could get lost.
	idleTimeout = 620 * time.Second
	// startPatience is how long "systemctl start" waits for the mirror's first files. It is limited because
	// a script may start the provider before the mirror.
	startPatience = 30 * time.Second
)

// serve serves requests until ctx is done or a listener fails.
func (c *config) serve(ctx context.Context, p *ssoprovider.Provider, stdout io.Writer) error {
	if c.Redis != nil {
		if err := c.Redis.CheckSettings(ctx); err != nil {
			return err
		}
	}
	manager := sdnotify.Find(slog.Default())
	running, stopped := context.WithCancel(context.WithoutCancel(ctx))
	defer stopped()
	memorylimit.Follow(running, slog.Default())

	failed := make(chan error, 2)
	var servers []*http.Server
	defer func() {
		grace, cancel := context.WithTimeout(context.Background(), shutdownTime)
		defer cancel()
		for _, s := range servers {
			s.Shutdown(grace)
			s.Close()
		}
	}()
	listen := func(address string, handler http.Handler, tlsConfig *tls.Config) (url string, err error) {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return "", err
		}
		s := &http.Server{
			Handler: handler, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: idleTimeout, MaxHeaderBytes: 128 << 10,
			ErrorLog: slog.NewLogLogger(slog.Default().Handler(), slog.LevelWarn),
		}
		servers = append(servers, s)
		if tlsConfig == nil {
			go func() { failed <- s.Serve(listener) }()
			return "http://" + listener.Addr().String(), nil
		}
		s.TLSConfig = tlsConfig
		go func() { failed <- s.ServeTLS(listener, "", "") }()
		return "https://" + listener.Addr().String(), nil
	}

	url, err := listen(c.listen, takeTurns(p), p.TLSConfig())
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if c.http != "" {
		monitorURL, err := listen(c.http, p.Monitor(), nil)
		if err != nil {
			return fmt.Errorf("--http: %w", err)
		}
		slog.Info("serving health checks and metrics", "url", monitorURL)
	}
	go p.WatchRedis(ctx)
	go p.WatchAge(ctx)
	manager.Status("waiting for the mirror's files")
	started := sync.OnceFunc(func() { manager.Ready(running) })
	defer time.AfterFunc(startPatience, started).Stop()
	go func() {
		if p.WaitForFiles(ctx) == nil {
			fmt.Fprintln(stdout, "ready:", url)
			manager.Status("")
			started()
			p.LogProblems(ctx)
		}
	}()

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	manager.Stopping()
	p.Drain()
	if c.shutdownDelay > 0 {
		slog.Info("stopping after --shutdown-delay", "delay", c.shutdownDelay)
		time.Sleep(c.shutdownDelay)
	}
	return nil
}

// startLogging makes slog write to stderr through a buffer, so that a stalled log driver cannot block
// requests. The returned function flushes the buffer.
func startLogging(stderr io.Writer, level slog.Level, format string) (stop func()) {
	buffer := logbuffer.NewStderr(stderr, format, slog.LevelError)
	slog.SetDefault(logbuffer.NewLogger(buffer, format, level))
	redisstore.LogToSlog()
	return func() { buffer.Close() }
}

// takeTurns lets the requests that are already waiting run before a new one. A token request never blocks, and
// a fast caller's next request arrives before its goroutine has parked. Go's scheduler would then keep serving that
// connection while the others wait. test/bench/compare/keycloak measures the effect on the 99th percentile.
func takeTurns(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		runtime.Gosched()
		next.ServeHTTP(w, r)
	})
}
