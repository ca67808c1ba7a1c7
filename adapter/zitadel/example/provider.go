//go:build linux

package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/cpctl/cpctl/adapter/zitadel"
	"github.com/cpctl/cpctl/adapter/zitadel/redisstore"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Replicas need a store that can rotate refresh tokens atomically.
var _ zitadel.Swapper = (*redisstore.Store)(nil)

// healthPath is served on every host.
const healthPath = "/healthz"

// newServer returns the provider and its health check.
func newServer(ctx context.Context, c config) (_ http.Handler, closeStore func(), err error) {
	files, err := reader.Open(c.dataDir)
	if err != nil {
		return nil, nil, err
	}
	options := zitadel.Options{Store: zitadel.NewMemory(), KeyDir: c.keysDir, AllowedNetworks: c.allowedNetworks}
	if options.SecretKey, err = c.secretKey(); err != nil {
		return nil, nil, err
	}
	if options.RootCAs, err = c.rootCAs(); err != nil {
		return nil, nil, err
	}

	closeStore = func() {}
	if c.redisURL != "" {
		store, err := redisstore.Open(c.redisURL, os.Getenv("REDIS_PASSWORD"))
		if err != nil {
			return nil, nil, err
		}
		if err := store.Ping(ctx); err != nil {
			store.Close()
			return nil, nil, fmt.Errorf("cannot connect to Redis: %w", err)
		}
		options.Store, closeStore = store, func() { store.Close() }
	}
	provider, err := newProvider(files, options)
	if err != nil {
		closeStore()
		return nil, nil, err
	}

	health := healthCheck(files, options.Store, c.maxAge)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == healthPath {
			health(w, r)
		} else {
			provider.ServeHTTP(w, r)
		}
	}), closeStore, nil
}

// newProvider adds the users and the pages to options, and returns the provider for all tenants.
func newProvider(files *reader.Reader, options zitadel.Options) (_ http.Handler, err error) {
	p := &pages{sessions: sessions{options.Store}}
	options.Claims = claims
	options.Logout = p.sessions.endAll
	options.Refuse = refuse
	options.Pages = p.handler()
	options.DevicePage = "/device"
	options.LogoutPage = "/logout"
	options.Strict = true            // reject clients that need a feature that this program lacks; see Options.Handles
	options.TypedAccessTokens = true // RFC 9068

	options.RefreshGracePeriod = 10 * time.Second // some MCP clients send concurrent refreshes
	p.provider, err = zitadel.New(files, options)
	return p.provider, err
}

// healthCheck responds with 503 if the files may have missed a change, such as a revocation, for
// longer than maxAge, or if the store is unreachable. Logins continue with old files; to stop them,
// set [reader.Reader.MaxAge].
func healthCheck(files *reader.Reader, store zitadel.Store, maxAge time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		fail := func(reason string, err error) {
			slog.WarnContext(r.Context(), "health check failed", "reason", reason, "error", err)
			http.Error(w, reason, http.StatusServiceUnavailable)
		}
		ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
		defer cancel()

		if _, err := files.Marker(); err != nil {
			fail("the files are not ready", err)
		} else if age, err := files.Age(); err != nil {
			fail("the age of the files is unknown", err)
		} else if age > maxAge {
			fail("the files are too old", fmt.Errorf("their age is %s", age))
		} else if _, err := store.Get(ctx, "health"); err != nil {
			fail("the store is unreachable", err)
		} else {
			fmt.Fprintln(w, "ok")
		}
	}
}
