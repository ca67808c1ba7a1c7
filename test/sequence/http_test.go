//go:build integration

package sequence

import (
	"fmt"
	"net/http"
)

// An etag is the ETag of a client, with the document that the client had at the time.
type etag struct {
	variable string
	document string
}

// httpSteps use the routes that change one object.
var httpSteps = []step{
	{"DELETE and POST a client", weights{secrets: 1, undo: 1}, func(w *world) bool {
		body := fmt.Sprintf(`{"client_id": "%s", "redirect_uris": ["https://app.example/cb"]}`, w.client)
		return w.needTenant() && w.move.client != selfRegistered &&
			w.mutate(func() result { return w.api(http.MethodDelete, w.clientPath()+"?ignore_not_found=true", "") }).ok() &&
			w.generateSecretOverHTTP(w.tenantPath()+"/clients", body)
	}},
	{"POST rotate-secret", weights{secrets: 2, registration: 1}, func(w *world) bool {
		return w.needClient() && w.generateSecretOverHTTP(w.clientPath()+"/rotate-secret?overlap="+pick(w, "0s", "1h"), "")
	}},
	{"PATCH or DELETE a client with If-Match", weights{secrets: 1, undo: 2, registration: 1}, (*world).changeClientIfMatch},
	{"POST, PATCH or DELETE a scope", weights{undo: 1}, func(w *world) bool {
		if !w.needTenant() {
			return false
		}
		r := pick(w,
			[3]string{http.MethodPatch, "/orders", `{"default": true}`},
			[3]string{http.MethodDelete, "/orders?mode=detach", ""})
		if !w.api(http.MethodGet, w.tenantPath()+"/scopes/orders", "").ok() {
			r = [3]string{http.MethodPost, "", `{"name": "orders"}`}
		}
		return w.mutate(func() result { return w.api(r[0], w.tenantPath()+"/scopes"+r[1], r[2]) }).ok()
	}},
	{"DELETE and POST a tenant", weights{undo: 1, access: 1, mirrors: 1}, func(w *world) bool {
		body := fmt.Sprintf(`{"slug": "%s", "key_policy": {"alg": "ES256"}}`, w.tenant)
		return w.needTenant() &&
			w.mutate(func() result { return w.api(http.MethodDelete, w.tenantPath(), "") }).ok() &&
			w.mutate(func() result { return w.api(http.MethodPost, "/v1/tenants", body) }).ok()
	}},
}

func (w *world) tenantPath() string { return "/v1/tenants/" + w.tenant }
func (w *world) clientPath() string { return w.tenantPath() + "/clients/" + w.client }

// generateSecretOverHTTP posts a request that generates a secret, and repeats it at another node.
func (w *world) generateSecretOverHTTP(path, body string) bool {
	header := fmt.Sprintf("Idempotency-Key: sequence%d-%s", w.id, w.unique("request"))
	post := func() result { return w.api(http.MethodPost, path, body, header) }
	type response struct {
		Secret string `json:"client_secret"`
	}

	first := w.mutate(post)
	if !first.ok() {
		return false
	}
	text := decode[response](w, first).Secret
	w.addSecret(w.ref(), w.writeFile("secret", "", text), text)
	w.revokeReplacedSecrets()
	w.endRegistration(w.ref())

	w.node = (w.node + 1) % clusterSize
	again := w.mutate(post)
	if !again.ok() || len(changedPaths(w.before, w.now)) > 0 || decode[response](w, again).Secret != text {
		w.violate(idempotency, "the repeated request was not replayed with the same secret: %s", again)
	}
	return true
}

// changeClientIfMatch sends the current ETag or an earlier one. The request may succeed only if the
// client is exactly as it was when that ETag was read.
func (w *world) changeClientIfMatch() bool {
	if !w.needClient() {
		return false
	}
	current := w.api(http.MethodGet, w.clientPath(), "")
	variable := w.bind("ETAG", current.etag, "curl -s --unix-socket $D/n1/cpctl.sock -o /dev/null -w '%%header{etag}' http://n1%s", w.clientPath())
	w.etags = append(w.etags, etag{variable, current.stdout})
	tag := pickRecent(w, w.etags)

	method, body := http.MethodDelete, ""
	if pick(w, true, false) {
		method, body = http.MethodPatch, fmt.Sprintf(`{"client_name": "%s"}`, w.unique("Name"))
	}
	r := w.mutate(func() result { return w.api(method, w.clientPath(), body, "If-Match: "+tag.variable) })
	if changed := tag.document != current.stdout; changed != (r.code == http.StatusPreconditionFailed) {
		w.violate(staleETag, "%s differs from the version of the ETag: %t, but the response has %s", w.ref(), changed, r)
	}
	return r.ok()
}
