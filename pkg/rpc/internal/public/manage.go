package public

import (
	"net/http"
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// manage answers a client that reads, changes or deletes its own registration (RFC 7592 section 2). The id is the last part of the
// path.
func (h *Handler) manage(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant, id string) {
	ref := store.Ref{Kind: "client", Tenant: t.Slug, Name: id}
	client, hash := ownClient(r, img, t, ref)
	if client == nil {
		refuse(w, unauthorized(bearer(r)))
		return
	}

	by := h.stranger(r, img, t)
	req := mutation.Request{Name: id, Registration: &mutation.Registration{Hash: hash}}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		h.answerOwn(w, r, t, img.Get(ref.Path()).Bytes, "")
	case http.MethodPut:
		reg, err := h.readChange(r, img, t, client)
		if err != nil {
			refuse(w, refusalOf(err))
			return
		}
		req.Op, req.Patch = mutation.OpClientUpdate, encode(reg.patch)
		made, err := h.write(r.Context(), by, req)
		if err != nil {
			refuse(w, refusalOf(err))
			return
		}
		h.answerOwn(w, r, t, made.Document, reg.text("client_secret"))
	case http.MethodDelete:
		req.Op = mutation.OpClientDelete
		if _, err := h.write(r.Context(), by, req); err != nil {
			refuse(w, refusalOf(err))
			return
		}
		w.WriteHeader(http.StatusNoContent)
	default:
		refuseMethod(w, "GET, PUT, DELETE")
	}
}

// ownClient returns the client and the hash of its registration access token, or nil if the request has no valid token for it.
func ownClient(r *http.Request, img *store.Image, t *store.Tenant, ref store.Ref) (*store.Client, string) {
	secret, err := decodeToken(bearer(r))
	doc := img.Get(ref.Path())
	if err != nil || doc == nil {
		return nil, ""
	}
	client, err := store.Stored[store.Client](doc)
	if err != nil || !client.AcceptsRegistrationToken(t) || !pki.TokenMatches(client.RegistrationTokenHash, secret) {
		return nil, ""
	}
	return client, client.RegistrationTokenHash
}

// answerOwn answers with the registration of a client. Its secret is not known any more, unless the client has just shown it.
func (h *Handler) answerOwn(w http.ResponseWriter, r *http.Request, t *store.Tenant, doc []byte, secret string) {
	answer, err := answerFor(doc)
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}
	if secret != "" {
		answer["client_secret"] = encode(secret)
		answer["client_secret_expires_at"] = encode(0) // never
	}
	addAccess(answer, t, bearer(r))
	writeJSON(w, http.StatusOK, answer)
}

// readChange reads the next registration of a client.
func (h *Handler) readChange(r *http.Request, img *store.Image, t *store.Tenant, client *store.Client) (*registration, error) {
	reg, err := h.read(r, img, t, client)
	if err != nil {
		return nil, err
	}

	if reg.text("client_id") != client.ClientID {
		return nil, invalid("client_id: must be that of the client")
	}
	if reg.needsNoUser() && !slices.Contains(client.GrantTypes, store.GrantClientCredentials) {
		return nil, invalid("grant_types: client_credentials cannot be added; register another client")
	}
	secret := reg.text("client_secret")
	if secret != "" && !slices.ContainsFunc(client.Secrets, func(s store.Secret) bool { return pki.VerifySecret(s.Hash, secret) }) {
		return nil, invalid("client_secret: must be the one that the client has")
	}
	if reg.client.TokenEndpointAuthMethod == store.AuthNone || reg.client.UsesSecret() != client.UsesSecret() {
		return nil, invalid("token_endpoint_auth_method: needs other credentials; register another client")
	}
	return reg, nil
}
