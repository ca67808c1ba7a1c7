// Package ssoprovider is the OpenID provider that cpctl-provider runs. It issues tokens to services, and logs
// people in through the SSO that their company already has. docs/tokens/provider.md is its manual.
//
// Package provider implements the protocol, and package server the pages and sessions. This package adds
// the login at an SSO, which it calls an upstream. It has no user database: the claims that the upstream
// sends at a login are saved with the session, and are checked against the tenant's current rules
// whenever a token is issued or introspected. They are renewed
// before they get too old for a new token.
//
// Upstreams are configured on this machine and not in the cluster, because whoever can change an
// upstream's issuer can impersonate every user.
//
// The package opens no listener, handles no signals and leaves the default logger as it is, so that it can
// share a process with a node.
//
// Start reading at [New]. sso.go has the login, account.go what is saved about the user, and recheck.go its renewal,
// whose states are in recheckstate.go.
package ssoprovider

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/tokens/reload"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/server"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Config configures a [Provider]. Its fields correspond to the flags of cpctl-provider, which the
// errors name. Only DataDir and KeysDir are required.
type Config struct {
	DataDir, KeysDir string

	// MaxAge and EstimateAge are those of [reader.Reader].
	MaxAge      time.Duration
	EstimateAge bool

	UpstreamsFile, SecretKeyFile string
	TLSCertFile, TLSKeyFile      string

	// Redis or else State holds the sessions and tokens. If both are nil, they are kept in memory.
	Redis Redis
	State State

	// StateError is what is wrong with a state directory that was only checked. [Provider.Check] reports it.
	StateError error

	TrustedProxies, JWKSNetworks, RegisteredNetworks []netip.Prefix
	RegisterNodes                                    []string
	LoginRate                                        int
	RefreshRetryPeriod                               time.Duration

	// LogRepeats logs every request that matches no tenant, instead of one per host and minute. It also logs
	// the repeats of a wrong path, within the tenant's limit.
	LogRepeats bool

	// Identify, if set, replaces every upstream. It returns a user's claims, or writes a page and returns nil.
	Identify func(http.ResponseWriter, *http.Request, *provider.Login) claims.Set
}

// Redis is the part of redisstore.Store that the provider uses. The interface keeps the Redis client out of
// programs that do not need it.
type Redis interface {
	provider.Store
	provider.Swapper
	Check(context.Context) error
	CheckSettings(context.Context) error
	Info(context.Context) (map[string]string, error)
}

// State is the part of statedir.Store that the provider uses. That package does not build on all systems.
type State interface {
	provider.Store
	provider.Swapper
	provider.Volatile
	Err() error
}

// Provider serves the issuers of all tenants in a mirror's files.
type Provider struct {
	config      Config
	files       *reader.Reader
	cache       *reader.Cache // for the checks; the server has its own
	server      *server.Server
	sso         *sso
	certificate *reload.Value[*tls.Certificate] // nil without Config.TLSCertFile

	fingerprint []byte      // of the secret key
	keyMismatch atomic.Bool // another replica has a different fingerprint

	unsafeRedis atomic.Bool // Redis was down at startup, and has turned out to lose revocations

	draining atomic.Bool
	signer   atomic.Pointer[string] // the tenant for which checkSigning last succeeded

	// machineTokens is the busiest series of metrics. Keeping it saves building its name for each token.
	machineTokens *metrics.Counter

	metrics *metrics.Set
	tenants tenantCounters
	repeats limit.Once // keeps floods of the same refusal out of the log

	// wrongPaths has a bucket for each tenant. See wrongPathRate.
	wrongPaths limit.Buckets
}

// New reads the files that c names. It connects to nothing.
func New(c Config) (p *Provider, err error) {
	p = &Provider{config: c, metrics: metrics.NewSet()}
	p.wrongPaths = limit.Buckets{Rate: wrongPathRate, Max: 10_000}
	p.machineTokens = p.requests("token", "client_credentials", "ok")
	if p.files, err = reader.Open(c.DataDir); err != nil {
		return nil, fmt.Errorf("--data-dir: %w; use the --data-dir of a running \"cpctl mirror\"", err)
	}
	p.files.MaxAge, p.files.EstimateAge = c.MaxAge, c.EstimateAge
	p.cache = reader.NewCache(p.files)
	key, err := secretKey(c.SecretKeyFile)
	if err != nil {
		return nil, fmt.Errorf("--secret-key-file: %w", err)
	}
	p.fingerprint = fmt.Appendf(nil, "%x", sha256.Sum256(append([]byte("fingerprint "), key[:]...)))
	if c.TLSCertFile != "" {
		if p.certificate, err = reload.Certificate(c.TLSCertFile, c.TLSKeyFile); err != nil {
			return nil, fmt.Errorf("--tls-cert-file and --tls-key-file: %w", err)
		}
	}

	p.sso = &sso{files: p.cache, upstreams: func() map[string]*upstream { return nil }, identify: c.Identify, metrics: p.metrics}
	grantKey := sha256.Sum256(append([]byte("upstream grant "), key[:]...))
	block, _ := aes.NewCipher(grantKey[:]) // neither call fails with a key of this size
	p.sso.aead, _ = cipher.NewGCMWithRandomNonce(block)
	switch {
	case c.Redis != nil: // it is not Volatile, because machine tokens must not depend on Redis
		p.sso.store = c.Redis
	case c.State != nil:
		p.sso.store = c.State
	default:
		p.sso.store = provider.NewMemory()
	}
	if c.UpstreamsFile != "" {
		var isReload bool // at startup, LogProblems or Check reports the warnings
		parse := func(contents [][]byte) (map[string]*upstream, error) {
			all, err := parseUpstreams(contents[0], filepath.Dir(c.UpstreamsFile))
			if isReload {
				logWarnings(all)
			}
			return all, err
		}
		upstreams, err := reload.New(parse, c.UpstreamsFile)
		if err != nil {
			return nil, fmt.Errorf("--upstreams: %w", err)
		}
		p.sso.upstreams, isReload = upstreams.Get, true
	}

	options := server.Options{
		Provider: provider.Options{
			SecretKey: key, Store: p.sso.store, KeyDir: c.KeysDir, SessionClaims: p.sso.claims, Restrict: p.restrict, Observe: p.observe,
			Handles: []string{loginrules.HandledField, "login"}, UserClaimsInAccessTokens: true,
			AllowedNetworks: c.RegisteredNetworks, KeyNetworks: c.JWKSNetworks,
			StatelessMachineTokens: true, TokenExchange: true,
			RefreshRetryPeriod: c.RefreshRetryPeriod,
		},
		Authenticate: p.sso.authenticate, HandleCallback: p.sso.callback,
		TrustedProxies: c.TrustedProxies, LoginsPerMinute: c.LoginRate,
	}
	if len(c.RegisterNodes) > 0 {
		options.Register = newRegisterProxy(c.RegisterNodes)
	}
	p.server, err = server.New(p.files, options)
	return p, err
}

// ServeHTTP implements http.Handler. It also serves /readyz if no issuer matches, because load balancers
// check the serving port, with an IP address as the host.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.draining.Load() {
		w.Header().Set("Connection", "close") // closing an idle connection later could race with its next request
	}
	if r.URL.Path == "/readyz" {
		if _, _, err := p.cache.Issuer(r.Host, r.URL.Path); err != nil {
			p.serveReady(w, r)
			return
		}
	}
	p.server.ServeHTTP(w, r)
}

// Drain makes /readyz fail and asks callers to close their connections. Requests are still served.
func (p *Provider) Drain() { p.draining.Store(true) }

// TLSConfig returns a configuration that serves the current certificate, or nil if there is none.
func (p *Provider) TLSConfig() *tls.Config { return reload.TLSConfig(p.certificate) }

// WaitForFiles returns when the mirror's files can be read, or with an error when ctx is done.
func (p *Provider) WaitForFiles(ctx context.Context) error {
	var waiting limit.Once
	for _, err := p.files.Marker(); err != nil; _, err = p.files.Marker() {
		if waiting.Changed(err) {
			slog.Warn("waiting for the mirror's files in --data-dir", "error", err)
		}
		if !loop.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// WatchAge warns about old files until ctx is done.
func (p *Provider) WatchAge(ctx context.Context) {
	freshness.Watch(ctx, slog.Default(), p.files.MaxAge, p.files.EstimatedAge)
}

// Close waits for running rechecks, and sends the pending use reports to the mirror. Call it after the last request.
func (p *Provider) Close() {
	p.sso.rechecks.Wait()
	if err := p.server.FlushUseReports(); err != nil {
		slog.Warn("cannot report the last uses of clients to the mirror", "error", err)
	}
}

// minSecretKey is the length of 24 random bytes in base64.
const minSecretKey = 32

// secretKey returns the key that is derived from a file, or a random key if there is no file.
func secretKey(path string) (key [32]byte, err error) {
	if path == "" {
		rand.Read(key[:])
		return key, nil
	}
	secret, err := ReadSecret(path)
	if err == nil && len(secret) < minSecretKey {
		err = fmt.Errorf(`%s must have at least %d random characters: create it with "openssl rand -hex 32"`, path, minSecretKey)
	}
	return sha256.Sum256([]byte(secret)), err
}
