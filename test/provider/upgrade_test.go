//go:build linux

package provider

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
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
