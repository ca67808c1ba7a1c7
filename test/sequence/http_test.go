//go:build integration

package sequence

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// An etag is the ETag of a client, with the document that the client had at the time.
type etag struct {
	variable string
	document string
}

// httpSteps use the routes that change one object, and those that sign up a customer.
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
	{"sign up", weights{registration: 1}, func(w *world) bool {
		return w.needTenant() && w.signUpWithTakenSlug() && w.signUpAndOffboard()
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

// postSignUp sends a create-only apply of a tenant and its client.
func (w *world) postSignUp(slug string) result {
	body := fmt.Sprintf(`[{"kind": "tenant", "slug": "%s", "issuer": "https://%[1]s.example", "key_policy": {"auto_rotate": true, "alg": "ES256"}}, `+
		`{"kind": "client", "tenant": "%[1]s", "client_id": "app", "token_endpoint_auth_method": "none", "redirect_uris": ["https://app.example/cb"]}]`, slug)
	return w.api(http.MethodPost, "/v1/apply?create_only=true&owner=signup/"+w.unique("id"), body)
}

// signUpWithTakenSlug checks that a sign-up cannot change the current tenant, whatever its state and owner.
func (w *world) signUpWithTakenSlug() bool {
	r := w.mutate(func() result { return w.postSignUp(w.tenant) })
	rejected := r.code == http.StatusConflict && strings.Contains(r.stdout, `"already_exists"`)
	if paths := changedPaths(w.before, w.now); !rejected || len(paths) > 0 {
		w.violate(createOnly, "want status 409 with already_exists and no change, but the sign-up changed %v and returned %s", paths, r)
	}
	return rejected
}

// signUpAndOffboard signs up a customer with an unused slug, checks the keys, and deletes the tenant.
//
// The model sees all of that as one write without an effect, so that no undo or restore can bring the tenant back. The
// leader would generate its keys in the background, and other steps would take that for their own change.
func (w *world) signUpAndOffboard() bool {
	slug := fmt.Sprintf("%s-%d", w.unique("customer"), w.id)
	path := "/v1/tenants/" + slug
	return w.mutate(func() result {
		if r := w.postSignUp(slug); !r.ok() {
			w.violate(createOnly, "the slug %s is free, but the sign-up returns %s", slug, r)
			return r
		}

		var waited result
		poll.Until(w.t, live.Patience, "the wait for "+slug+" ends", func() bool {
			waited = w.api(http.MethodGet, path+"/wait", "")
			return waited.code != http.StatusServiceUnavailable
		})
		if !waited.ok() {
			w.violate(firstKeys, "the wait for %s returns %s", slug, waited)
		}
		for _, n := range w.Nodes {
			jwks, err := os.ReadFile(filepath.Join(n.Data(), store.JWKSPath(slug)))
			if err != nil || len(decode[struct{ Keys []jwk }](w, result{stdout: string(jwks)}).Keys) == 0 {
				w.violate(firstKeys, "%s publishes no keys of %s after the wait (error: %v)", n.Name, slug, err)
			}
		}
		return w.api(http.MethodDelete, path, "")
	}).ok()
}
