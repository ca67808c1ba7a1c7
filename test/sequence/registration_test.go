//go:build integration

package sequence

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
)

// registered is a client that has registered itself (RFC 7591).
type registered struct {
	ref       clientRef
	uid       string
	id, token string // shell variables; a public client has no token

	idReused bool   // an operator has created an ordinary client with its id
	endedAt  uint64 // the revision at which its token was revoked, or 0
}

const (
	metadata             = `"redirect_uris": ["https://partner.example/cb"], "grant_types": ["authorization_code", "refresh_token"], "scope": "openid profile"`
	confidentialMetadata = `{` + metadata + `}`
	publicMetadata       = `{` + metadata + `, "token_endpoint_auth_method": "none"}`
)

var registrationSteps = []step{
	{"register", weights{registration: 1}, func(w *world) bool { return w.register("") }},
	{"register a public client", weights{registration: 1}, func(w *world) bool {
		return w.needTenant() && w.registerWith("", publicMetadata)
	}},
	{"PUT /register", weights{registration: 3}, func(w *world) bool {
		r := w.needRegistration()
		return r != nil && w.updateRegistration(r)
	}},
	{"DELETE /register", weights{registration: 1}, func(w *world) bool {
		r := w.needRegistration()
		return r != nil && w.mutate(func() result { return w.useToken(r, http.MethodDelete, "") }).ok()
	}},
	{"restrict a registered client", weights{registration: 3}, func(w *world) bool {
		r := w.needRegistration()
		if r == nil {
			return false
		}
		restriction := pick(w, [2]string{"scopes", `["openid"]`}, [2]string{"grant_types", `["authorization_code"]`},
			[2]string{"allowed_cors_origins", "[]"}, [2]string{"access_token_ttl", "1m"})
		if !w.write("client update %s -t %s --set %s=%s", r.id, w.tenant, restriction[0], restriction[1]).ok() {
			return false
		}

		field := func(s *state) any {
			return decode[map[string]any](w, result{stdout: s.files[r.ref.path()]})[restriction[0]]
		}
		restricted := !reflect.DeepEqual(field(w.before), field(w.now))
		if w.updateRegistration(r) && restricted && !reflect.DeepEqual(field(w.before), field(w.now)) {
			w.violate(restrictionKept, "the client has changed %s from %v to %v", restriction[0], field(w.before), field(w.now))
		}
		return true
	}},
}

// register registers a confidential client, with the token of a registrar or anonymously.
func (w *world) register(token string) bool {
	return w.needTenant() && w.registerWith(token, confidentialMetadata)
}

func (w *world) registerWith(token, body string) bool {
	response := w.mutate(func() result { return w.postRegistration(w.tenant, token, body) })
	if !response.ok() {
		return false
	}
	created := decode[struct {
		ID     string `json:"client_id"`
		Secret string `json:"client_secret"`
		Token  string `json:"registration_access_token"`
	}](w, response)

	file := w.capture("registration")
	r := &registered{ref: clientRef{w.tenant, created.ID}, id: w.bind("CLIENT", created.ID, "jq -r .client_id %s", file)}
	r.uid = w.now.clients[r.ref].UID
	if created.Token != "" {
		r.token = w.bind("TOKEN", created.Token, "jq -r .registration_access_token %s", file)
	}
	if created.Secret != "" {
		secret := w.bind("SECRET", created.Secret, "jq -r .client_secret %s", file)
		w.addSecret(r.ref, w.writeFile("secret", "", secret), created.Secret)
	}
	if w.registrationOf(r.ref) == nil { // repeating a public registration returns the same client
		w.registrations = append(w.registrations, r)
	}
	if w.move.client == selfRegistered {
		w.client = r.id
	}
	return true
}

func (w *world) postRegistration(slug, token, body string) result {
	var headers []string
	if token != "" {
		headers = append(headers, "Authorization: Bearer "+token)
	}
	return w.web(http.MethodPost, "/t/"+slug+"/register", body, headers...)
}

// newestRegistration returns the last client that has registered with the current tenant, or nil.
func (w *world) newestRegistration() *registered {
	for _, r := range slices.Backward(w.registrations) {
		if r.ref.tenant == w.tenant {
			return r
		}
	}
	return nil
}

// needRegistration returns an existing client with a registration access token, or nil.
func (w *world) needRegistration() *registered {
	r := w.newestRegistration()
	if r != nil && r.token != "" && w.now.clients[r.ref].UID != "" {
		return r
	}
	if !w.register("") {
		return nil
	}
	return w.newestRegistration()
}

func (w *world) registrationOf(ref clientRef) *registered {
	i := slices.IndexFunc(w.registrations, func(r *registered) bool { return r.ref == ref })
	if i < 0 {
		return nil
	}
	return w.registrations[i]
}

// endRegistration notes that the token of a client, if it has one, must never work again. A
// change to another client with the same id does not affect the token.
func (w *world) endRegistration(ref clientRef) {
	if r := w.registrationOf(ref); r != nil && r.endedAt == 0 && r.uid == w.now.clients[ref].UID {
		r.endedAt = w.now.revision
	}
}

// adoptRegistration notes that an operator has applied a manifest for a client. If the client
// had been deleted, the manifest has created a new one, and nothing is revoked.
func (w *world) adoptRegistration(ref clientRef) {
	if w.before.clients[ref].Registered {
		w.endRegistration(ref)
	} else if r := w.registrationOf(ref); r != nil {
		r.idReused = true
	}
}

// updateRegistration sends the client's original metadata with a new name.
func (w *world) updateRegistration(r *registered) bool {
	body := fmt.Sprintf(`{"client_id": "%s", "client_name": "%s", %s}`, r.id, w.unique("Name"), metadata)
	return w.mutate(func() result { return w.useToken(r, http.MethodPut, body) }).ok()
}

// whyBlocked returns why the token of a client must not work now, or "" if it may.
func (w *world) whyBlocked(r *registered) string {
	switch {
	case r.endedAt != 0:
		return "an operator has adopted the client or rotated its secret"
	case !w.now.clients[r.ref].Enabled:
		return "the client is disabled or deleted"
	case w.now.clients[r.ref].UID != r.uid:
		return "another client has its id"
	case w.now.tenants[r.ref.tenant].State != "active":
		return "the tenant is suspended"
	}
	return ""
}

// useToken sends a request with a registration access token (RFC 7592).
func (w *world) useToken(r *registered, method, body string) result {
	response := w.web(method, "/t/"+r.ref.tenant+"/register/"+r.id, body, "Authorization: Bearer "+r.token)
	if reason := w.whyBlocked(r); reason != "" && response.ok() {
		w.violate(registrationToken, "%s works with the token of %s, although %s", method, r.ref, reason)
	}
	return response
}

// checkRegistrations checks the "registered" flag and the access token of each self-registered
// client.
func (w *world) checkRegistrations() {
	for _, r := range w.registrations {
		c, exists := w.now.clients[r.ref]
		if !exists {
			continue
		}
		if !c.Registered && !r.idReused {
			w.violate(registeredMark, "%s is no longer marked as self-registered", r.ref)
		}
		if r.token != "" && w.whyBlocked(r) != "" {
			w.probe(func() { w.useToken(r, http.MethodGet, "") })
		}
	}
}
