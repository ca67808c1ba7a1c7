//go:build linux || darwin

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/redisstore"
	"github.com/cpctl/cpctl/pkg/provider/server"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Replicas need a store that can rotate refresh tokens atomically.
var _ provider.Swapper = (*redisstore.Store)(nil)

// healthPath is served on every host.
const healthPath = "/healthz"

// newServer returns the provider and its health check.
func newServer(ctx context.Context, c config) (_ http.Handler, closeStore func(), err error) {
	files, err := reader.Open(c.dataDir)
	if err != nil {
		return nil, nil, err
	}
	options := provider.Options{Store: provider.NewMemory(), KeyDir: c.keysDir, AllowedNetworks: c.allowedNetworks}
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
	s, err := newProvider(files, options)
	if err != nil {
		closeStore()
		return nil, nil, err
	}

	health := s.HealthCheck(c.maxAge, true)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == healthPath {
			health.ServeHTTP(w, r)
		} else {
			s.ServeHTTP(w, r)
		}
	}), closeStore, nil
}

// newProvider adds the users to options, and returns the provider for all tenants.
func newProvider(files *reader.Reader, options provider.Options) (*server.Server, error) {
	options.Claims = claims
	return server.New(files, server.Options{
		Provider: options, Authenticate: authenticate, LoginsPerMinute: 600,
		// A proxy on this machine. If yours is elsewhere, list its address, or all callers share one limit.
		TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")},
	})
}
