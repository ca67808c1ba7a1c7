//go:build integration

package sequence

import (
	"slices"
	"strings"
)

type sessionRevocation struct {
	ID     string
	Claims struct{ Sub string } // empty for all sessions
}

type restriction struct{ Client string }

var loginSteps = []step{
	{"session revoke", weights{logins: 4}, func(w *world) bool {
		who := pick(w, "ana", "bob", "")
		flag := "--claim sub=" + who
		if who == "" {
			flag = "--all"
		}
		if !w.needTenant() {
			return false
		}
		earlier := w.now.tenants[w.tenant].Revocations
		if !w.write("session revoke -t %s %s --yes", w.tenant, flag).ok() {
			return false
		}

		// The new revocation replaces those that it covers.
		t := w.now.tenants[w.tenant]
		isNew := func(r sessionRevocation) bool { return r.Claims.Sub == who && !slices.Contains(earlier, r) }
		i := slices.IndexFunc(t.Revocations, isNew)
		if i < 0 {
			w.violate(revokedSession, "%s has no new revocation", w.tenant)
			return false
		}
		isCovered := func(r sessionRevocation) bool { return who == "" || r.Claims.Sub == who }
		w.revokedSessions[t.UID] = append(slices.DeleteFunc(w.revokedSessions[t.UID], isCovered), t.Revocations[i])
		return true
	}},
	{"restrict a client", weights{logins: 3}, func(w *world) bool {
		login := `{"upstream":"corp","allow":[{"groups":"eng"}],"restrict":[{"client":"` + w.client + `","allow":[]}]}`
		if !w.needClient() || !w.write("tenant update %s --issuer https://%[1]s.example --set login=%s", w.tenant, login).ok() {
			return false
		}
		if r := w.read("tenant access %s --claim groups=eng -o name", w.tenant); !r.ok() || strings.Contains(r.stdout, "client/"+w.client+"\n") {
			w.violate(guardedLogin, "tenant access does not show that %s is restricted: %s", w.client, r)
		}
		return true
	}},
	{"apply without restrictions", weights{logins: 3, undo: 1}, func(w *world) bool {
		if !w.needTenant() {
			return false
		}
		// The manifest ends every restriction, which needs no override if none has a target.
		hasTarget := func(r restriction) bool {
			_, exists := w.now.clients[clientRef{w.tenant, r.Client}]
			return exists
		}
		login := w.now.tenants[w.tenant].Login
		opens := login != nil && slices.ContainsFunc(login.Restrict, hasTarget)
		manifest := "kind: tenant\nslug: " + w.tenant + "\nlogin: {upstream: corp, allow: [{groups: eng}], restrict: []}\n"
		r := w.mutate(func() result {
			w.source = source{command: "apply"}
			return w.read("apply -f %s", w.writeFile("manifest", ".yaml", manifest))
		})
		if !opens && strings.Contains(r.stderr, "no longer restricted, and is open") {
			w.violate(guardedLogin, "a guarded apply was refused although it opens nothing: %s", r)
		}
		return w.applied(r)
	}},
}

// checkLogins checks that each tenant has exactly the revocations of its uid, and that a 0.5.0 provider finds
// an upstream only if it can enforce the whole login.
func (w *world) checkLogins() {
	for slug, t := range w.now.tenants {
		if want := w.revokedSessions[t.UID]; !slices.Equal(t.Revocations, want) {
			w.violate(revokedSession, "%s has the session revocations %v, want %v", slug, t.Revocations, want)
		}
		if l := t.Login; l != nil && (l.Upstream == "") != (len(l.Restrict)+len(t.Revocations) > 0) {
			w.violate(guardedLogin, "%s has the upstream %q, %d restrictions and %d revocations", slug, l.Upstream, len(l.Restrict), len(t.Revocations))
		}
	}
}
