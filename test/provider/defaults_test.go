//go:build integration && linux

package provider

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/redistest"
)

func TestDefaultAgeLimitStopsProvidersAndGates(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	keys := filepath.Join(w.Dir, "own-keys")
	m := w.StartMirror("own", w.mirrorToken, "--keys-dir", keys)
	flags := []string{"--data-dir", m.Dir, "--keys-dir", keys}
	p, g := startReplica(t, flags...), w.startProxy("gate")
	strict, unlimited := startReplica(t, append(flags, "--max-age", "72h")...), startReplica(t, append(flags, "--max-age", "0")...)
	token := newUser(t, p).machineToken(w.batchSecret).want(http.StatusOK).field("access_token")
	assert.NotContains(t, readFile(t, filepath.Join(w.Nodes[0].Dir, "mirrors.json")), "max_age_ms", "--wait-all must not rely on an estimate")
	w.Nodes[0].Kill()
	m.Kill()

	// A record of another boot leaves only the wall clock.
	record := func(age time.Duration) {
		for _, dir := range []string{m.Dir, g.Dir} {
			freshness.NewWriter(freshness.Config{Dir: dir, Group: -1, BootID: "earlier"}).Confirm(time.Now().Add(-age))
		}
	}
	await := func(what string, status int, send func() page) {
		t.Helper()
		poll.Until(t, live.Patience, what, func() bool { return send().status == status })
	}
	issue := func(p *replica) func() page {
		return func() page { return newUser(t, p).machineToken(w.batchSecret) }
	}
	admit := func() page { return g.send("GET", "/", token) }

	await("the provider refuses", http.StatusServiceUnavailable, func() page { record(73 * time.Hour); return issue(p)() })
	await("the gate refuses", http.StatusServiceUnavailable, func() page { record(73 * time.Hour); return admit() })
	issue(unlimited)().want(http.StatusOK)

	record(71 * time.Hour)
	await("the provider serves a younger state", http.StatusOK, issue(p))
	await("the gate serves a younger state", http.StatusOK, admit)
	await("a limit that was set refuses an unknown age", http.StatusServiceUnavailable, issue(strict))

	must(t, os.Remove(filepath.Join(m.Dir, freshness.Name)))
	issue(startReplica(t, flags...))().want(http.StatusOK)
}

func TestProviderRefusesARedisThatCanLoseRevocations(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	redis := redistest.Start(t, "appendonly no")
	flags := append(w.newMirror(), w.redisFlags(redis.URL+"?")...)
	runProvider(t, nil, append(flags, "--listen", "127.0.0.1:0")...).want(exitFailure, "CONFIG SET appendonly yes", "--redis-allow-no-aof")
	runProvider(t, []string{"CPCTL_PROVIDER_REDIS_ALLOW_NO_AOF=true"}, append(flags, "--check")...).want(0)
	newUser(t, startReplica(t, append(flags, "--redis-allow-no-aof")...)).logIn(w.sso, ssoLogin{})

	// A provider that starts while Redis is down becomes unready at the first contact, which stops a rollout.
	redis.Stop()
	p := startReplica(t, flags...)
	p.probe(t, "/readyz").want(http.StatusOK)
	redis.Restart(t)
	poll.Until(t, live.Patience, "the provider is not ready", func() bool { return p.probe(t, "/readyz").status == http.StatusServiceUnavailable })
	p.wantLog(t, "level=ERROR", "appendonly yes")
}
