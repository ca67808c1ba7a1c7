package public

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Limits on registrations. Repeating a registration counts as a write only if it changes the client.
const (
	checksAtOnce = 1               // anonymous callers can use at most one core
	writesAtOnce = 1               // so that an operator's write waits behind at most one anonymous write
	writeTime    = 5 * time.Second // timeout for a write, long enough for a leader election
	secretBytes  = 32
)

var (
	writeRate    = limit.Rate{PerSecond: 0.2, AtOnce: 30} // per IP address
	allWriteRate = limit.Rate{PerSecond: 10, AtOnce: 100} // in total
)

// register handles a client registration request (RFC 7591 section 3).
func (h *Handler) register(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
	if t.Registration == "" || t.State != store.TenantActive {
		refuse(w, notFound("client registration is not enabled for this tenant"))
		return
	}
	if r.Method != http.MethodPost {
		refuseMethod(w, "POST")
		return
	}

	by, err := h.registrar(r, img, t)
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}
	reg, err := h.read(r, img, t, nil, by.token != "")
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}

	if by.token == "" && reg.usesClientCredentials() {
		refuse(w, invalid("grant_types: client_credentials requires a registrar token"))
		return
	}

	reg.allowOrigins()
	var answer jsonObject
	if reg.client.TokenEndpointAuthMethod == store.AuthNone {
		answer, err = h.registerPublic(r.Context(), by, reg)
	} else {
		answer, err = h.registerConfidential(r.Context(), by, reg)
	}
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}
	writeJSON(w, http.StatusCreated, answer)
}

// anyone is the actor name of callers without a registrar token.
const anyone = "anyone"

// registrar is a caller who registers clients with a tenant.
type registrar struct {
	access.Actor
	token  string // the ID of the registrar token, or "" for an anonymous caller
	tenant *store.Tenant
	img    *store.Image
}

// anonymousRegistrar returns the registrar for an anonymous caller.
func (h *Handler) anonymousRegistrar(r *http.Request, img *store.Image, t *store.Tenant) registrar {
	by := access.Actor{Role: access.Registrar, Name: anyone, Tenant: t.Slug, Source: h.caller(r)}
	return registrar{Actor: by, tenant: t, img: img}
}

// registrar authenticates the caller by its registrar token. The token is optional if the tenant
// allows open registration.
func (h *Handler) registrar(r *http.Request, img *store.Image, t *store.Tenant) (registrar, error) {
	by := h.anonymousRegistrar(r, img, t)
	token := bearer(r)
	if token == "" && t.Registration == "open" {
		return by, nil
	}

	id, text, _ := strings.Cut(token, ".")
	secret, err := decodeToken(text)
	if err != nil || !pki.TokenID(id) {
		return by, unauthorized(token)
	}
	var record mutation.TokenRecord
	if !img.System(applier.TokenPath(id), &record) || !pki.TokenMatches(record.Hash, secret) {
		return by, unauthorized(token)
	}
	if record.Role != string(access.Registrar) || !record.BoundTo(t.Slug, t.UID) {
		return by, unauthorized(token)
	}
	if state, _ := record.State(h.Now()); state != mutation.TokenOpen {
		return by, unauthorized(token)
	}
	by.Name, by.token = record.Name, id
	return by, nil
}

// registerPublic registers a public client. Identical registrations share one client, so no
// registration access token is issued, and a repeated registration is normally served from local state.
func (h *Handler) registerPublic(ctx context.Context, by registrar, reg *registration) (jsonObject, error) {
	reg.stripLoopbackPorts()
	ref := store.Ref{Kind: kinds.Client, Tenant: by.Tenant, Name: reg.id(by.Tenant)}
	req := mutation.Request{
		Name:         ref.Name,
		Patch:        encode(reg.patch),
		IfNotExists:  true,
		Registration: &mutation.Registration{Token: by.token},
	}
	var doc []byte
	if known := by.img.Get(ref.Path()); known != nil {
		var err error
		if doc, err = h.repeat(ctx, by, reg, req, known); err != nil {
			return nil, err
		}
	} else {
		result, err := h.create(ctx, by, reg, req)
		if err != nil {
			return nil, err
		}
		doc = result.Document
	}

	answer, err := clientInfo(doc)
	if err == nil && string(encode(answer["redirect_uris"])) == string(reg.patch["redirect_uris"]) {
		answer["redirect_uris"] = reg.sent["redirect_uris"] // respond with the URIs as sent, including loopback ports
	}
	return answer, err
}

// repeat returns the document of a public client that registers again. If the client no longer
// matches the tenant's scopes, repeat sends the request to the leader, which updates it.
func (h *Handler) repeat(ctx context.Context, by registrar, reg *registration, req mutation.Request,
	known *store.Doc) ([]byte, error) {
	client, err := store.Stored[store.Client](known)
	if err != nil {
		return nil, err
	}

	doc := known.Bytes
	if client.RepeatRegistration(reg.client) {
		// If the update fails, the stored client still works, and the next registration tries again.
		req.Op = mutation.OpClientCreate
		if result, err := h.write(ctx, by, req); err == nil {
			doc = result.Document
		}
	}
	if len(client.Scopes) == 0 && reg.noScopeErr != nil {
		return nil, reg.noScopeErr
	}
	return doc, nil
}

// registerConfidential registers a confidential client and issues its registration access token.
func (h *Handler) registerConfidential(ctx context.Context, by registrar, reg *registration) (jsonObject, error) {
	var secret [secretBytes]byte
	rand.Read(secret[:]) // crypto/rand never fails
	result, err := h.create(ctx, by, reg, mutation.Request{
		Patch: encode(reg.patch), Registration: &mutation.Registration{Token: by.token, Hash: pki.TokenHash(secret[:])},
	})
	if err != nil {
		return nil, err
	}
	answer, err := clientInfo(result.Document)
	if err != nil {
		return nil, err
	}
	if result.Secret != "" {
		answer["client_secret"] = encode(result.Secret)
		answer["client_secret_expires_at"] = encode(0) // 0 means that the secret never expires
	}
	addAccessToken(answer, by.tenant, base64.RawURLEncoding.EncodeToString(secret[:]))
	return answer, nil
}

// clientInfo returns the client information response for a client document (RFC 7591 section 3.2.1).
func clientInfo(doc []byte) (jsonObject, error) {
	var client struct {
		ID        string     `json:"client_id"`
		CreatedAt store.Time `json:"created_at"`
	}
	if len(doc) == 0 || json.Unmarshal(doc, &client) != nil {
		return nil, unavailable() // a retried write returns no document if the client has changed since
	}
	answer, err := metadataOf(doc)
	if err != nil {
		return nil, err
	}
	answer["client_id"] = encode(client.ID)
	answer["client_id_issued_at"] = encode(client.CreatedAt.Std().Unix())
	return answer, nil
}

// addAccessToken adds the registration access token and the client configuration URL (RFC 7592 section
// 3). It does nothing if the tenant has no issuer, because there is no such URL then.
func addAccessToken(answer jsonObject, t *store.Tenant, token string) {
	if t.Issuer == "" {
		return
	}
	var id string
	_ = json.Unmarshal(answer["client_id"], &id) // cannot fail: clientInfo encoded this value
	answer["registration_access_token"] = encode(token)
	answer["registration_client_uri"] = encode(issuerURL(t, registerPath+"/"+id))
}

// create checks the rules that apply only to new clients, and creates the client.
func (h *Handler) create(ctx context.Context, by registrar, reg *registration, req mutation.Request) (*mutation.Answer, error) {
	if reg.noScopeErr != nil {
		return nil, reg.noScopeErr
	}
	if err := checkSchemes(reg.client, nil); err != nil {
		return nil, err
	}
	if by.img.Count(by.Tenant, "registered") >= by.tenant.Quotas.MaxRegisteredClients {
		return nil, quotaExceeded()
	}
	req.Op = mutation.OpClientCreate
	return h.write(ctx, by, req)
}

// write submits a change, subject to the rate limits. It retries during a leader election.
func (h *Handler) write(ctx context.Context, by registrar, req mutation.Request) (*mutation.Answer, error) {
	now := time.Now()
	if ok, _ := h.writes.Take(by.Source, 1, now); !ok {
		return nil, tooMany(5 * time.Second)
	}
	if ok, _ := h.allWrites.Take(1, now); !ok {
		return nil, tooMany(5 * time.Second)
	}

	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	select {
	case h.writeSlots <- struct{}{}:
		defer func() { <-h.writeSlots }()
	case <-ctx.Done():
		return nil, unavailable()
	}

	req.Tenant = by.Tenant
	req.ID = uuid.NewV7().String()
	req.Seed = make([]byte, secretBytes)
	rand.Read(req.Seed) // crypto/rand never fails
	for pause := 50 * time.Millisecond; ; pause *= 2 {
		req.AgeUS = time.Since(now).Microseconds()
		answer, err := h.Write(ctx, by.Actor, req)
		unknown := errors.Is(err, store.ErrUnknown)
		if !unknown && !errors.Is(err, store.ErrUnavailable) {
			return answer, err
		}

		req.Again = req.Again || unknown
		if !loop.Sleep(ctx, pause) {
			return nil, unavailable()
		}
	}
}
