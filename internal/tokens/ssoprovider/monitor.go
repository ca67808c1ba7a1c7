package ssoprovider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/cpctl/cpctl/pkg/provider"
)

// observe counts and logs an event. It implements [provider.Options.Observe].
func (p *Provider) observe(r *http.Request, e provider.Event) {
	result := cmp.Or(e.Error, "ok")
	callersFault := e.ClientFault || errors.Is(r.Context().Err(), context.Canceled)
	if result == "temporarily_unavailable" && callersFault {
		result = "caller_unavailable" // anyone could otherwise fire an alert
	}
	if e.GrantType == "client_credentials" && e.Error == "" {
		p.machineTokens.Inc()
	} else {
		p.requests(e.Endpoint, e.GrantType, result).Inc()
	}
	switch {
	case e.Endpoint == "token" && e.Error == "":
		p.tenants.add(e.Tenant, 1, 0)
	case e.Endpoint == "login":
		var upstream string // only a name from --upstreams, so that tenants cannot add series
		if t, err := p.cache.Tenant(e.Tenant); err == nil && t.Login != nil && p.sso.upstreams()[t.Login.Upstream] != nil {
			upstream = t.Login.Upstream
		}
		p.metrics.GetOrCreateCounter(fmt.Sprintf("cpctl_provider_logins_total{upstream=%q,result=%q}", upstream, result)).Inc()
		if e.Error != "" {
			p.tenants.add(e.Tenant, 0, 1)
		}
	}
	p.logEvent(r, e)
}

func (p *Provider) requests(endpoint, grantType, result string) *metrics.Counter {
	return p.metrics.GetOrCreateCounter(`cpctl_provider_requests_total{endpoint="` + endpoint + `",grant_type="` + grantType + `",result="` + result + `"}`)
}

// countAttempt counts a browser that is sent to an upstream.
func (s *sso) countAttempt(u *upstream) {
	s.metrics.GetOrCreateCounter(fmt.Sprintf("cpctl_provider_login_attempts_total{upstream=%q}", u.name)).Inc()
}

// tenantCounters has two series for each tenant that was active within tenantIdleTime, so idle and deleted
// tenants cost nothing.
type tenantCounters struct {
	mu     sync.Mutex
	counts map[string]tenantCount
}

type tenantCount struct {
	tokens, failedLogins int
	lastEvent            time.Time
}

const tenantIdleTime = time.Hour

func (c *tenantCounters) add(tenant string, tokens, failedLogins int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]tenantCount{}
	}
	old := c.counts[tenant]
	c.counts[tenant] = tenantCount{old.tokens + tokens, old.failedLogins + failedLogins, time.Now()}
}

func (c *tenantCounters) write(w io.Writer) {
	c.mu.Lock()
	maps.DeleteFunc(c.counts, func(_ string, count tenantCount) bool { return time.Since(count.lastEvent) > tenantIdleTime })
	counts := maps.Clone(c.counts) // a slow scraper must not block requests
	c.mu.Unlock()
	for tenant, count := range counts {
		fmt.Fprintf(w, "cpctl_provider_tenant_tokens_total{tenant=%q} %d\n", tenant, count.tokens)
	}
	for tenant, count := range counts {
		fmt.Fprintf(w, "cpctl_provider_tenant_failed_logins_total{tenant=%q} %d\n", tenant, count.failedLogins)
	}
}

// Monitor returns the handler for /livez, /readyz and /metrics. The provider stays ready while Redis is down, because machine
// tokens still work and every replica would fail alike.
func (p *Provider) Monitor() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", p.serveReady)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		p.writeMetrics(r.Context(), w)
	})
	return mux
}

func (p *Provider) serveReady(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	if p.draining.Load() {
		http.Error(w, "the provider is stopping", http.StatusServiceUnavailable)
		return
	}
	if p.unsafeRedis.Load() {
		http.Error(w, "Redis can lose revocations", http.StatusServiceUnavailable)
		return
	}
	_, filesErr := p.files.Marker()
	if err := p.checkSigning(); err != nil && filesErr == nil {
		slog.Warn("health check failed", "error", err)
		http.Error(w, "no signing key is available", http.StatusServiceUnavailable)
		return
	}
	p.server.HealthCheck(0, false).ServeHTTP(w, r)
}

func (p *Provider) writeMetrics(ctx context.Context, w io.Writer) {
	p.metrics.WritePrometheus(w)
	p.tenants.write(w)
	writeBool := func(name string, value bool) {
		var number uint64
		if value {
			number = 1
		}
		metrics.WriteGaugeUint64(w, name, number)
	}
	writeBool("cpctl_provider_ready", p.checkSigning() == nil)
	if age, err := p.files.Age(); err == nil {
		metrics.WriteGaugeFloat64(w, "cpctl_provider_files_age_seconds", age.Seconds())
	}
	if p.config.Redis != nil {
		writeBool("cpctl_provider_redis_up", p.config.Redis.Check(ctx) == nil)
		writeBool("cpctl_provider_secret_key_mismatch", p.keyMismatch.Load())
	} else if p.config.State != nil {
		writeBool("cpctl_provider_state_up", p.config.State.Err() == nil)
	}
	if p.certificate != nil {
		metrics.WriteGaugeFloat64(w, "cpctl_provider_certificate_expiry_timestamp_seconds", float64(p.certificate.Get().Leaf.NotAfter.Unix()))
	}
	metrics.WriteProcessMetrics(w)
}
