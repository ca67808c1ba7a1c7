package public

import (
	"net/http"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// manage lets a client read, update or delete its own registration (RFC 7592 section 2). id is the
// client ID from the last path segment.
func (h *Handler) manage(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant, id string) {
	ref := store.Ref{Kind: kinds.Client, Tenant: t.Slug, Name: id}
	client, hash := authenticateClient(r, img, t, ref)
	if client == nil {
		refuse(w, unauthorized(bearer(r)))
		return
	}

	by := h.anonymousRegistrar(r, img, t)
	req := mutation.Request{Name: id, Registration: &mutation.Registration{Hash: hash}}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		h.writeRegistration(w, r, t, img.Get(ref.Path()).Bytes, "")
	case http.MethodPut:
		reg, err := h.readUpdate(r, img, t, client)
		if err != nil {
			refuse(w, refusalOf(err))
			return
		}
		if followsRedirects(client) && !slices.Equal(client.AllowedCORSOrigins, originsOf(reg.client)) {
			reg.allowOrigins()
			req.IfRevision = &client.Revision // origins cannot be locked, and an operator may be changing them
		}
		req.Op, req.Patch = mutation.OpClientUpdate, encode(reg.patch)
		result, err := h.write(r.Context(), by, req)
		if err != nil {
			refuse(w, refusalOf(err))
			return
		}
		h.writeRegistration(w, r, t, result.Document, reg.text("client_secret"))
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

// followsRedirects reports whether an update may derive the client's CORS origins from its new
// redirect URIs. It may not if an operator has changed either field.
func followsRedirects(c *store.Client) bool {
	return slices.Equal(c.AllowedCORSOrigins, originsOf(c)) && !slices.Contains(c.LockedFields, "redirect_uris")
}

// authenticateClient returns the client and the hash of its registration access token. It returns
// nil unless the request carries a valid token for that client.
func authenticateClient(r *http.Request, img *store.Image, t *store.Tenant, ref store.Ref) (*store.Client, string) {
	secret, err := decodeToken(bearer(r))
	doc := img.Get(ref.Path())
	if err != nil || doc == nil {
		return nil, ""
	}
	client, err := store.Stored[store.Client](doc)
	if err != nil || !client.AcceptsRegistrationToken(t) {
		return nil, ""
	}
	if !pki.TokenMatches(client.RegistrationTokenHash, secret) {
		return nil, ""
	}
	return client, client.RegistrationTokenHash
}

// writeRegistration writes a client's registration. Only the hash of the secret is stored, so the
// response includes the secret only if the client sent it in this request.
func (h *Handler) writeRegistration(w http.ResponseWriter, r *http.Request, t *store.Tenant, doc []byte, secret string) {
	answer, err := clientInfo(doc)
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}
	if secret != "" {
		answer["client_secret"] = encode(secret)
		answer["client_secret_expires_at"] = encode(0) // 0 means that the secret never expires
	}
	addAccessToken(answer, t, bearer(r))
	writeJSON(w, http.StatusOK, answer)
}

// readUpdate reads and validates an update to a client's registration.
func (h *Handler) readUpdate(r *http.Request, img *store.Image, t *store.Tenant, client *store.Client) (*registration, error) {
	isMachine := slices.Contains(client.GrantTypes, store.GrantClientCredentials)
	reg, err := h.read(r, img, t, client, isMachine)
	if err != nil {
		return nil, err
	}

	if reg.text("client_id") != client.ClientID {
		return nil, invalid("client_id: must match the registered client")
	}
	if reg.usesClientCredentials() && !isMachine {
		return nil, invalid("grant_types: cannot add client_credentials to an existing client; register a new client")
	}
	if secret := reg.text("client_secret"); secret != "" {
		ref := store.Ref{Kind: kinds.Client, Tenant: t.Slug, Name: client.ClientID}
		found, err := h.Secrets.Find(r.Context(), ref, client.Secrets, secret)
		if err != nil {
			return nil, err
		}
		if found == nil {
			return nil, invalid("client_secret: must match the current secret")
		}
	}
	if reg.client.TokenEndpointAuthMethod == store.AuthNone || reg.client.UsesSecret() != client.UsesSecret() {
		return nil, invalid("token_endpoint_auth_method: cannot change the type of credentials; register a new client")
	}
	if reg.noScopeErr != nil && !slices.Contains(client.LockedFields, scopesName) {
		return nil, reg.noScopeErr
	}
	return reg, checkSchemes(reg.client, client)
}
