//go:build integration

package sequence

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A user holds a login token, and a certificate after logging in. Both are restricted to one
// tenant.
type user struct {
	name, role        string
	tenant, tenantUID string

	tokenFile, config string
	tokenID           string // name of the shell variable that holds the token ID
	loggedIn          bool

	// revoked is set by a revocation, and when the tenant is removed or replaced. It stays
	// set if a restore brings the tenant back.
	revoked bool
	// probedUID is the UID of the tenant at the last check that the revoked user has no access.
	probedUID string
}

var accessSteps = []step{
	{"token create", weights{access: 2}, func(w *world) bool {
		return w.createToken(pick(w, "operator", "reader", "verifier", "registrar")) != nil
	}},
	{"token create and login", weights{access: 3, undo: 1}, func(w *world) bool {
		u := w.createToken(pick(w, "operator", "operator", "reader"))
		return u != nil && w.login(u)
	}},
	{"login", weights{access: 2}, func(w *world) bool {
		u := w.newestUser(func(u *user) bool { return !u.loggedIn && u.role != "registrar" })
		return u != nil && w.login(u)
	}},
	{"token revoke", weights{access: 1}, func(w *world) bool {
		u := w.newestUser(func(u *user) bool { return !u.loggedIn })
		if u == nil {
			u = w.createToken("reader")
		}
		if u == nil || !w.write("token revoke %s --yes", u.tokenID).ok() {
			return false
		}
		u.revoked = true
		return true
	}},
	{"cert revoke", weights{access: 1}, func(w *world) bool {
		u := w.currentUser()
		if u == nil || !w.write("cert revoke %s/%s@%s --yes", u.role, u.name, u.tenant).ok() {
			return false
		}
		u.revoked = true
		return true
	}},
	{"write as an operator", weights{access: 2}, func(w *world) bool {
		u := w.needUser("operator")
		if u == nil || !w.writeAs(u, "scope update email -t %s --description %s", w.tenant, w.unique("Text")).ok() {
			return false
		}
		w.tryAsTeam()
		return true
	}},
	{"register with a token", weights{access: 1, registration: 1}, func(w *world) bool {
		u := w.newestUser(func(u *user) bool { return u.role == "registrar" })
		if u == nil {
			u = w.createToken("registrar")
		}
		return u != nil && w.register(w.registrarToken(u))
	}},
	{"history as a user", weights{access: 3}, (*world).readHistory},
	{"audit as a user", weights{access: 3}, (*world).readAudit},
	{"request get as a user", weights{access: 3}, (*world).readRequest},
}

// newestUser returns the newest user of the current tenant who matches and is not revoked, or nil.
func (w *world) newestUser(matches func(*user) bool) *user {
	for _, u := range slices.Backward(w.users) {
		if u.tenant == w.tenant && !u.revoked && matches(u) {
			return u
		}
	}
	return nil
}

// currentUser returns a user who is logged in to the current tenant, or nil.
func (w *world) currentUser() *user {
	return w.newestUser(func(u *user) bool { return u.loggedIn })
}

// needUser returns a logged-in user with a role, and creates one if there is none.
func (w *world) needUser(role string) *user {
	if u := w.newestUser(func(u *user) bool { return u.loggedIn && u.role == role }); u != nil {
		return u
	}
	if u := w.createToken(role); u != nil && w.login(u) {
		return u
	}
	return nil
}

// createToken returns a new user of the current tenant, or nil. It takes the first free name, so
// the users of successive tenants have the same names.
func (w *world) createToken(role string) *user {
	if !w.needTenant() {
		return nil
	}
	w.check() // marks the users of deleted tenants as revoked
	u := &user{role: role, tenant: w.tenant, tenantUID: w.now.tenants[w.tenant].UID}
	for i := 1; u.name == "" || w.newestUser(func(other *user) bool { return other.name == u.name }) != nil; i++ {
		u.name = fmt.Sprintf("user%d-%s", i, u.tenant)
	}
	u.tokenFile, u.config = w.newFile("token"), w.newFile("config")

	r := w.write("token create --role %s --name %s -t %s --out %s -o json", role, u.name, u.tenant, u.tokenFile)
	if !r.ok() {
		return nil
	}
	u.tokenID = w.bind("TOKENID", decode[struct{ ID string }](w, r).ID, "jq -r .id %s", w.capture("created"))
	w.users = append(w.users, u)
	return u
}

func (w *world) login(u *user) bool {
	u.loggedIn = w.mutate(func() result { return w.tryLogin(u) }).ok()
	return u.loggedIn
}

func (w *world) tryLogin(u *user) result {
	return w.readAs(u, "login $ADDR%d --token-file %s --name test", w.node+1, u.tokenFile)
}

// tryAsTeam checks that the login of a token for an owner may change the current tenant only if that owner has it.
// It then revokes the login, because a team would make the guard stop other steps. checkUsers keeps trying it.
func (w *world) tryAsTeam() {
	const owner = "default" // that of all applies
	u := &user{name: w.unique("team"), role: "operator", tenant: w.tenant, tenantUID: w.now.tenants[w.tenant].UID}
	u.tokenFile, u.config = w.newFile("token"), w.newFile("config")
	if !w.write("token create --role operator --name %s --owner %s --stop-on-warning=false --out %s", u.name, owner, u.tokenFile).ok() || !w.login(u) {
		w.violate(teamBoundary, "a team cannot log in with a token")
		return
	}

	got := w.now.tenants[w.tenant].Applied.Owner
	if r := w.readAs(u, "scope update email -t %s --description Team --dry-run", w.tenant); r.ok() != (got == owner) {
		w.violate(teamBoundary, "a change by team %s in a tenant of owner %q gives: %s", owner, got, r)
	}
	if r := w.write("cert revoke %s --yes", u.name); !r.ok() {
		w.violate(teamBoundary, "a team's login cannot be revoked by its name: %s", r)
	}
	u.revoked = true
	w.users = append(w.users, u)
}

// registrarToken returns the shell variable that holds a registrar's token.
func (w *world) registrarToken(u *user) string {
	return w.bind("TOKEN", w.readFile(u.tokenFile), "cat %s", u.tokenFile)
}

// checkUsers checks that revoked users have no access to any tenant with their tenant's slug.
func (w *world) checkUsers() {
	for _, u := range w.users {
		current := w.now.tenants[u.tenant].UID
		u.revoked = u.revoked || current != u.tenantUID
		if !u.revoked || current == "" || current == u.probedUID {
			continue
		}
		u.probedUID = current

		w.probe(func() {
			var r result
			switch {
			case u.role == "registrar":
				r = w.postRegistration(u.tenant, w.registrarToken(u), confidentialMetadata)
			case u.loggedIn:
				r = w.readAs(u, "client list -t %s", u.tenant)
			default:
				r = w.tryLogin(u)
			}
			if r.ok() {
				w.violate(tenantBinding, "%s/%s still has access to %s after a revocation or the removal of the tenant", u.role, u.name, u.tenant)
			}
		})
	}
}

// foreign reports whether a write happened while the user's tenant slug belonged to a
// different tenant.
func (change write) foreign(u *user) bool {
	before, after := change.before.tenants[u.tenant].UID, change.after.tenants[u.tenant].UID
	return before != u.tenantUID && after != u.tenantUID && before+after != ""
}

// readHistory checks that a user sees no document of another tenant with the same slug.
func (w *world) readHistory() bool {
	u := w.needUser("reader")
	if u == nil {
		return false
	}
	r := w.readAs(u, "history --since 0 -o json")
	for _, change := range w.history {
		if change.after.tenants[u.tenant].UID == u.tenantUID {
			continue
		}
		for path := range change.after.files {
			uid := change.after.uid(path)
			if uid != "" && strings.Contains(r.stdout, uid) && !w.everBelonged(path, uid, u) {
				w.violate(tenantRecords, "the history shows %s of another tenant, with the uid %s", path, uid)
			}
		}
	}
	return r.ok()
}

// everBelonged reports whether a document was in the user's tenant at any time. A restore of single
// objects can copy them from one tenant to its successor.
func (w *world) everBelonged(path, uid string, u *user) bool {
	return slices.ContainsFunc(w.history, func(change write) bool {
		return change.after.tenants[u.tenant].UID == u.tenantUID && change.after.uid(path) == uid
	})
}

// readAudit checks that a user sees no audit record of another tenant with the same slug.
func (w *world) readAudit() bool {
	u := w.needUser("reader")
	if u == nil {
		return false
	}
	r := w.readAs(u, "audit --since 0 -o json")
	for text := range strings.Lines(r.stdout) {
		var record struct{ Time time.Time }
		w.must(json.Unmarshal([]byte(text), &record))
		for _, change := range w.history {
			if change.foreign(u) && record.Time.After(change.started) && record.Time.Before(change.after.at) {
				w.violate(tenantRecords, "the audit log shows a record of another tenant: %s", text)
			}
		}
	}
	return r.ok()
}

// readRequest checks that a user cannot read the outcome of a request to another tenant with the
// same slug.
func (w *world) readRequest() bool {
	u := w.needUser("operator")
	if u == nil {
		return false
	}
	changes := w.changesOf("tenants/" + w.tenant + "/")
	if foreign := slices.DeleteFunc(slices.Clone(changes), func(change write) bool { return !change.foreign(u) }); len(foreign) > 0 {
		changes = foreign
	}
	change := pickRecent(w, changes)

	type item struct {
		Revision  uint64
		RequestID string `json:"request_id"`
	}
	var items []item
	w.probe(func() { items = decode[struct{ Items []item }](w, w.read("history -t %s -o json", w.tenant)).Items })
	i := slices.IndexFunc(items, func(it item) bool { return it.Revision == change.after.revision })
	if i < 0 {
		return false
	}
	id := w.bind("REQUEST", items[i].RequestID, `n1 history -o json | jq -r "[.items[] | select(.revision == %s)][0].request_id"`, change.revision)

	r := w.readAs(u, "request get %s", id)
	if r.ok() && change.foreign(u) {
		w.violate(tenantRecords, "the outcome of a request to another tenant is visible: %s", r)
	}
	return r.ok()
}
