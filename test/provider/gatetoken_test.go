//go:build integration && linux

package provider

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// wantCheck runs --check with the gate's own settings, followed by the flags.
func (g *gateProcess) wantCheck(exit int, text string, flags ...string) {
	g.t.Helper()
	args := []string{"gate", "--check", "--data-dir", g.Dir, "--server", g.Servers, "--token-file", g.TokenFile}
	r, err := live.Run(g.t.TempDir(), nil, slices.Concat(args, g.Flags, flags)...)
	must(g.t, err)
	if output := string(r.Stdout) + r.Stderr; r.Exit != exit || !strings.Contains(output, text) {
		g.t.Errorf("--check exits with %d, want %d and %q:\n%s", r.Exit, exit, text, output)
	}
}

func TestGateRefusesAllAfterARestartWithAnUnusableToken(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	ana, ben := w.personToken("", person("ana")), w.personToken("", person("ben"))
	proxy := w.startProxy("proxy")
	checking := w.startGate("checking", w.GateToken("other", "-t", "acme"), "-t", "acme", "--resource", ledger)
	gates, valid := []*gateProcess{proxy, checking}, readFile(t, w.gateToken)
	proxy.wantCheck(0, "ok: ")
	proxy.wantCheck(0, "lacks a required scope", "--scope", "adnim")

	// Running gates report the files, and keep working.
	foreign, err := pki.NewToken()
	must(t, err)
	must(t, os.WriteFile(proxy.TokenFile, nil, 0o600))
	must(t, os.WriteFile(checking.TokenFile, foreign.Encode(), 0o600))
	proxy.wantCheck(2, "invalid token")
	checking.wantCheck(8, "names a CA")
	for _, g := range gates {
		g.Logs("WARN.*staying connected")
		g.send("GET", "/check", ana).want(http.StatusOK)
		g.probe("/readyz").want(http.StatusOK)
		g.Stop()
		g.Start()
	}

	w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub=ana", "--yes")
	for _, g := range gates {
		g.Ready() // systemd's start ends
		g.send("GET", "/check", ana).want(http.StatusServiceUnavailable)
		g.probe("/readyz").want(http.StatusServiceUnavailable, "the token file is unusable")
		g.probe("/metrics").want(http.StatusOK, "cpctl_mirror_ready 0", `{result="undecided"} 1`)
		must(t, os.WriteFile(g.TokenFile, []byte(valid), 0o600))
	}
	for _, g := range gates {
		var first page
		poll.Until(t, live.Patience, "the gate decides again", func() bool {
			first = g.send("GET", "/check", ana)
			return first.status != http.StatusServiceUnavailable
		})
		first.want(http.StatusUnauthorized)
		g.send("GET", "/check", ben).want(http.StatusOK)
		g.probe("/readyz").want(http.StatusOK)
	}
}
