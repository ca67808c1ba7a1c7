package tokens

import (
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/cmd/internal/daemon/web"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/tokens/gateserver"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
)

// monitorMirror starts a mirror's monitoring server on o.Address.
func monitorMirror(o monitor.Options, status func() mirror.Status) *web.Server {
	return monitor.ServeEndpoints(o,
		func(w http.ResponseWriter, _ *http.Request) { mirrorReady(w, "mirror", status()) },
		func(w io.Writer, _ *http.Request) { writeMirrorMetrics(w, o, status()) },
	)
}

// monitorGate starts a gate's monitoring server on o.Address. It also has the metrics of the gate's mirror.
func monitorGate(o monitor.Options, status func() mirror.Status, server *gateserver.Server) *web.Server {
	return monitor.ServeEndpoints(o,
		func(w http.ResponseWriter, _ *http.Request) {
			s := status()
			if s.NotReady == "" { // cpctl_mirror_ready ignores the API
				if err := server.Reach(); err != nil {
					s.NotReady = err.Error()
				}
			}
			mirrorReady(w, "gate", s)
		},
		func(w io.Writer, _ *http.Request) {
			writeMirrorMetrics(w, o, status())
			writeGateMetrics(monitor.Families{To: w}, server.Figures())
		},
	)
}

func writeGateMetrics(g monitor.Families, f gateserver.Figures) {
	requests := g.Begin("gate_requests_total", "counter", "Number of requests whose token the gate has checked, by result.")
	for result, count := range f.Requests {
		g.Sample(requests, float64(count), []string{"result", gateserver.Results[result]})
	}
	g.Sample(g.Begin("gate_api_errors_total", "counter", "Number of admitted requests to which the API did not respond."), float64(f.APIErrors), nil)
	g.Sample(g.Begin("gate_access_log_dropped_total", "counter", "Number of lines of --access-log that were dropped because stdout was blocked or failed."), float64(f.DroppedLines), nil)
	g.Gauge("gate_open_requests", "Number of requests and streams that the gate is forwarding.")(float64(f.Open))
	gated := g.Gauge("gate_tenant_gated", "Whether a tenant of the gate's APIs has gated=true. If not, its new tokens are refused.")
	for _, tenant := range slices.Sorted(maps.Keys(f.Gated)) {
		gated(monitor.Number(f.Gated[tenant]), "tenant", tenant)
	}
	if !f.CertificateEnd.IsZero() {
		g.Gauge("gate_certificate_expiry_timestamp_seconds", "When the certificate in --tls-cert-file expires.")(float64(f.CertificateEnd.Unix()))
	}
}

// mirrorReady handles /readyz. A mirror stays ready while the cluster is unreachable, or else an
// outage of the cluster would take every authorization server out of its load balancer.
func mirrorReady(w http.ResponseWriter, role string, s mirror.Status) {
	if s.NotReady != "" {
		http.Error(w, "not ready: "+s.NotReady, http.StatusServiceUnavailable)
		return
	}

	fmt.Fprintf(w, "ready: %s of %s, revision %d\n", role, s.Tenants(), s.Image.Revision())
	if s.Member == "" {
		fmt.Fprintln(w, "not connected to the cluster")
	} else {
		fmt.Fprintf(w, "connected to %s\n", s.Member)
	}
	if s.AgeKnown {
		fmt.Fprintf(w, "last known to be current %s ago\n", s.Age.Round(100*time.Millisecond))
	} else {
		fmt.Fprintln(w, "the age of the files is unknown")
	}
}

func writeMirrorMetrics(to io.Writer, o monitor.Options, s mirror.Status) {
	g := monitor.Families{To: to}
	one := func(name, help string, value float64) { g.Gauge(name, help)(value) }

	g.Gauge("build_info", "Always 1; the version is in the label.")(1, "version", o.Version)
	metrics.WriteProcessMetrics(to)

	age := math.Inf(1)
	if s.AgeKnown {
		age = s.Age.Seconds()
	}
	one("mirror_ready", "Whether the mirror's files and keys can be used, as reported by /readyz.", monitor.Number(s.NotReady == ""))
	one("mirror_connected", "Whether the mirror is connected to a member.", monitor.Number(s.Member != ""))
	one("mirror_age_seconds", "Time since the mirror's files were last known to be current; +Inf if that is unknown.", age)
	one("mirror_revoked", "Whether the mirror has withdrawn its files because its token was revoked or its trust was deleted.", monitor.Number(s.Revoked))
	one("mirror_write_failing", "Whether the mirror cannot write its copy of the state, its files or its keys.", monitor.Number(s.Failing))
	g.Sample(g.Begin("mirror_connections_total", "counter", "Number of times that the mirror has connected to a member."), float64(s.Connections), nil)
	if s.Image == nil {
		return
	}

	one("mirror_revision", "Revision of the mirror's published files. Changes to other tenants do not advance it.", float64(s.Image.Revision()))
	counts := s.Image.Counts()
	objects := g.Gauge("mirror_objects", "Number of objects that the mirror publishes, by kind.")
	objects(float64(counts.Tenants), "kind", kinds.Tenant)
	objects(float64(counts.Clients), "kind", kinds.Client)
	objects(float64(counts.Scopes), "kind", kinds.Scope)
	objects(float64(counts.Keys), "kind", kinds.Key)
}
