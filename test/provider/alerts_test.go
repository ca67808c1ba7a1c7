//go:build integration && linux

package provider

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// An alert on a missing metric never fires, and a dashboard panel on one stays empty. test/daemon checks the
// metrics of nodes and mirrors.
func TestMetricsOfAlertsAndDashboardAreServed(t *testing.T) {
	t.Parallel()
	w := newRecheckWorld(t, "1s")
	_, tlsFlags := writeCertificate(t, t.TempDir(), "id.acme.test")
	alone := startReplica(t, append(append(w.newMirror(), "--state-dir", t.TempDir()), tlsFlags...)...)
	g := w.startGate("gate", w.GateToken("ledger", "-t", "acme"), append(tlsFlags, "-t", "acme", "--resource", ledger)...)

	// Counters appear with their first event.
	u := newUser(t, w.p)
	tokens := u.logIn(w.sso, person("ana"))
	poll.Until(t, live.Patience, "the session has been rechecked", func() bool {
		tokens = u.refresh(tokens).want(http.StatusOK)
		return strings.Contains(w.p.probe(t, "/metrics").text, "cpctl_provider_rechecks_total")
	})
	served := w.p.probe(t, "/metrics").text + alone.probe(t, "/metrics").text + g.probe("/metrics").text

	queries := readFile(t, "../../packaging/prometheus/cpctl.rules.yml") + readFile(t, "../../packaging/prometheus/cpctl.dashboard.json")
	names := regexp.MustCompile(`\bcpctl_(provider|gate)_\w+`).FindAllString(queries, -1)
	if len(names) == 0 {
		t.Fatal("the alerts and the dashboard use no metric of a provider or gate")
	}
	for _, name := range names {
		if !regexp.MustCompile(`(?m)^` + name + `[ {]`).MatchString(served) {
			t.Errorf("no provider or gate serves the metric %s", name)
		}
	}
}
