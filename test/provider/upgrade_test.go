//go:build linux

package provider

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/redistest"
)

// An upgrade from 0.5.0, one process at a time, logs nobody out and fails no request. Providers that still
// run 0.5.0 refuse the people of a tenant with restrictions or session revocations.
func TestUpgradeFrom050UnderLoad(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const commit = "0e2f2dfd"
	redis := redistest.Start(t)
	oldCpctl, oldProvider := earlier.Wrap(earlier.Cpctl(t, commit)), earlier.Build(t, commit, "adapter/zitadel/cmd/cpctl-provider")
	cluster := live.New(t)
	for range 3 {
		cluster.Add().Wrap = oldCpctl
	}
	cluster.Found()
	w := newWorldIn(t, cluster)
	d := deploy(w, 2, oldCpctl, w.redisFlags(redis.URL+"?")...)
	tr := d.traffic
	for i := range d.providers {
		d.providers[i] = startProgram(t, oldProvider, d.flagsOf(i)...)
		tr.add(d.providers[i], "http://"+d.providers[i].monitor+"/readyz")
	}
	tr.start(w)
	defer tr.stop()
	tr.awaitRounds()

	for _, n := range d.Nodes {
		n.Stop()
		n.Wrap = nil
		n.Start()
		d.Must(n.Server(), "cluster", "health", "--wait", "--can-lose", "1")
		tr.awaitRounds()
	}
	upgradeMirror := func(m *live.Mirror) {
		m.Stop()
		m.Wrap = nil
		m.Start()
		m.Ready()
		d.awaitMirrors()
		tr.awaitRounds()
	}
	upgradeMirror(d.mirrors[0])

	// Version 0.5.0 has no --shutdown-delay, so each provider is taken out of the balancer first. Both keep
	// running, one on a new mirror and one on an old mirror.
	old := []*replica{d.providers[0], d.providers[1]}
	endMixed := tr.begin(0, mixedVersions)
	d.startProvider(0)
	tr.awaitRounds()
	tr.remove(old[1])
	tr.awaitRounds()
	endMixed()

	// This person has a session of 0.5.0, and no restriction or revocation applies to it.
	u, login := newUser(t, old[0]), (&employee{email: "sam@acme.test", staff: true}).login()
	tokens := u.logIn(w.sso, login)
	refresh := func(providers ...*replica) {
		t.Helper()
		for _, p := range providers {
			u.Transport = p
			tokens = u.refresh(tokens).want(http.StatusOK)
			u.authorize("prompt=none").want(http.StatusFound, "code=")
		}
	}
	wantOldProvidersClosed := func() {
		t.Helper()
		for _, p := range old {
			u.Transport = p
			u.refresh(tokens).want(http.StatusServiceUnavailable)
			for _, browser := range []*user{u, newUser(t, p)} {
				if got := browser.authorize(""); got.status < 400 {
					t.Fatalf("a login at 0.5.0 got %d at %s", got.status, got.address)
				}
			}
			u.machineToken(w.batchSecret).want(http.StatusOK)
		}
		refresh(d.providers[0])
		tr.awaitRounds()
	}

	// A login that 0.5.0 has sent to the SSO can return to the new version.
	late := newUser(t, old[0])
	callback := w.sso.authenticate(late.authorize(""), login)
	late.Transport = d.providers[0]
	late.redeem(late.approve(late.get(callback))).want(http.StatusOK)

	if messages := d.confirm(restrict("client")); !strings.Contains(messages, "0.5.0") {
		t.Errorf("the first restriction has no warning about old providers:\n%s", messages)
	}
	wantOldProvidersClosed()
	d.confirm(restrict(""))
	refresh(old...)
	d.confirm(revokeSessions(&employee{email: "someone@acme.test"}))
	wantOldProvidersClosed()

	for _, p := range old {
		p.terminate()
	}
	upgradeMirror(d.mirrors[1])
	d.startProvider(1)
	tr.awaitRounds()

	// The first two people still have the sessions that 0.5.0 started.
	d.confirm(revokeSessions(tr.people[0]))
	tr.awaitRounds()
	tr.awaitRounds()
	refresh(d.providers...)
	if lacking := tr.lacking(1, "service granted", "refresh granted", "refresh refused for "+restricted, "refresh refused for "+revokedSession); len(lacking) > 0 {
		t.Errorf("too few checks of these kinds: %q", lacking)
	}
}

// An upgrade from 0.6.0 logs nobody out, and neither does setting recheck and gated afterward. With Redis, no
// request fails either.
func TestUpgradeFrom060UnderLoad(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const commit = "2fc8e3a5"
	oldCpctl, oldProvider := earlier.Wrap(earlier.Cpctl(t, commit)), earlier.Build(t, commit, "cmd/cpctl-provider")
	for store, replicas := range map[string]int{"Redis": 2, "a state directory": 1} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			cluster := live.New(t)
			for range 3 {
				cluster.Add().Wrap = oldCpctl
			}
			cluster.Found()
			w := newWorldIn(t, cluster)
			flags := []string{"--state-dir", t.TempDir()}
			if store == "Redis" {
				flags = append(w.redisFlags(redistest.Start(t).URL+"?"), "--shutdown-delay", (4 * probeInterval).String())
			}
			d := deploy(w, replicas, oldCpctl, flags...)
			tr := d.traffic
			for i := range d.providers {
				d.providers[i] = startProgram(t, oldProvider, d.flagsOf(i)...)
				tr.add(d.providers[i], d.providers[i].url+"/readyz")
			}
			tr.start(w)
			defer tr.stop()
			d.confirm(revokeSessions(&employee{email: "sam@acme.test"})) // level 6

			// Unlike the traffic's people, this one would not log in again.
			sam := holdings{user: newUser(t, tr)}
			sam.tokens = sam.redeem(sam.approve(sam.get(w.sso.authenticate(sam.authorize(personScopes), person("sam"))))).want(http.StatusOK)
			firstToken := sam.tokens.field("access_token")
			wantEveryoneLoggedIn := func() {
				t.Helper()
				tr.awaitRounds()
				sam.post(issuer+"/userinfo", "access_token", firstToken).want(http.StatusOK)
				sam.refreshHeld().want(http.StatusOK)
				sam.authorize("prompt=none").want(http.StatusFound, "code=")
			}
			wantEveryoneLoggedIn()

			for _, n := range d.Nodes {
				n.Stop()
				n.Wrap = nil
				n.Start()
				d.Must(n.Server(), "cluster", "health", "--wait", "--can-lose", "1")
			}
			wantEveryoneLoggedIn()
			restart := func(i int) {
				if replicas == 1 {
					defer tr.begin(0, outage)()
				}
				d.providers[i].terminate()
				d.startProvider(i)
			}
			for i, m := range d.mirrors {
				m.Stop()
				m.Wrap = nil
				m.Start()
				m.Ready()
				restart(i)
				wantEveryoneLoggedIn()
			}

			w.writeRecheck("1s")
			d.confirm(change{args: strings.Fields("tenant update acme --set gated=true")})
			poll.Until(t, live.Patience, "a provider has reloaded the upstreams", func() bool {
				wantEveryoneLoggedIn()
				return slices.ContainsFunc(d.providers, func(p *replica) bool { return strings.Contains(readFile(t, p.logFile), "cannot be rechecked") })
			})
			wantEveryoneLoggedIn()
			if lacking := tr.lacking(5, "service granted", "login granted", "refresh granted", "cookie granted"); len(lacking) > 0 {
				t.Errorf("too few checks of these kinds: %q", lacking)
			}
		})
	}
}
