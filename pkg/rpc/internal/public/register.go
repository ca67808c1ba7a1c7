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

	"github.com/google/uuid"

	"github.com/cpctl/cpctl/internal/limit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Limits of what changes the state. A registration that is known already changes nothing.
const (
	checksAtOnce = 1               // so that strangers take one core at most
	writesAtOnce = 1               // so that the changes of operators wait for one of strangers at most
	writeTime    = 5 * time.Second // enough for an election
	secretBytes  = 32
)

var (
	writeRate    = limit.Rate{PerSecond: 0.2, AtOnce: 30} // of one address
	allWriteRate = limit.Rate{PerSecond: 10, AtOnce: 100} // of all addresses
)

// register answers a registration (RFC 7591 section 3).
func (h *Handler) register(w http.ResponseWriter, r *http.Request, img *store.Image, t *store.Tenant) {
	if t.Registration == "" || t.State != store.TenantActive {
		refuse(w, notFound("this tenant takes no registrations"))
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
	reg, err := h.read(r, img, t, nil)
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}

	if by.token == "" && reg.needsNoUser() {
		refuse(w, invalid("grant_types: client_credentials takes the token of a registrar"))
		return
	}

	var answer members
	if reg.client.TokenEndpointAuthMethod == store.AuthNone {
		answer, err = h.registerShared(r.Context(), by, reg)
	} else {
		answer, err = h.registerOwn(r.Context(), by, reg)
	}
	if err != nil {
		refuse(w, refusalOf(err))
		return
	}
	writeJSON(w, http.StatusCreated, answer)
}

// anyone is the name of callers without a token.
const anyone = "anyone"

// registrar is a caller who registers clients with a tenant.
type registrar struct {
	access.Actor
	token  string // its id; "" without one
	tenant *store.Tenant
	img    *store.Image
}

// stranger returns a caller who has shown nothing yet.
func (h *Handler) stranger(r *http.Request, img *store.Image, t *store.Tenant) registrar {
	by := access.Actor{Role: access.Registrar, Name: anyone, Tenant: t.Slug, Source: h.caller(r)}
	return registrar{Actor: by, tenant: t, img: img}
}

// registrar returns who registers. Where everybody may register a request needs no token.
func (h *Handler) registrar(r *http.Request, img *store.Image, t *store.Tenant) (registrar, error) {
	by := h.stranger(r, img, t)
	shown := bearer(r)
	if shown == "" && t.Registration == "open" {
		return by, nil
	}

	id, text, _ := strings.Cut(shown, ".")
	secret, err := decodeToken(text)
	var record mutation.TokenRecord
	if err != nil || !pki.TokenID(id) || !img.System(applier.TokenPath(id), &record) || !pki.TokenMatches(record.Hash, secret) ||
		record.Role != string(access.Registrar) || !record.BoundTo(t.Slug, t.UID) {
		return by, unauthorized(shown)
	}
	if state, _ := record.State(h.Now()); state != mutation.TokenOpen {
		return by, unauthorized(shown)
	}
	by.Name, by.token = record.Name, id
	return by, nil
}

// registerShared registers a client that can keep no secret. The same registration is the same client, so there is no token to
// change it, and a repetition is answered from the state of this node.
func (h *Handler) registerShared(ctx context.Context, by registrar, reg *registration) (members, error) {
	reg.sharePorts()
	reg.allowOrigins()
	ref := store.Ref{Kind: "client", Tenant: by.Tenant, Name: reg.id(by.Tenant)}
	var doc []byte
	if known := by.img.Get(ref.Path()); known != nil {
		doc = known.Bytes
	} else {
		made, err := h.create(ctx, by, mutation.Request{
			Name: ref.Name, Patch: encode(reg.patch), IfNotExists: true, Registration: &mutation.Registration{Token: by.token},
		})
		if err != nil {
			return nil, err
		}
		doc = made.Document
	}

	answer, err := answerFor(doc)
	if err == nil && string(encode(answer["redirect_uris"])) == string(reg.patch["redirect_uris"]) {
		answer["redirect_uris"] = reg.sent["redirect_uris"] // with the ports of this start
	}
	return answer, err
}

// registerOwn registers a client with credentials of its own, and a token to change it.
func (h *Handler) registerOwn(ctx context.Context, by registrar, reg *registration) (members, error) {
	var secret [secretBytes]byte
	rand.Read(secret[:]) // never fails
	made, err := h.create(ctx, by, mutation.Request{
		Patch: encode(reg.patch), Registration: &mutation.Registration{Token: by.token, Hash: pki.TokenHash(secret[:])},
	})
	if err != nil {
		return nil, err
	}
	answer, err := answerFor(made.Document)
	if err != nil {
		return nil, err
	}
	if made.Secret != "" {
		answer["client_secret"] = encode(made.Secret)
		answer["client_secret_expires_at"] = encode(0) // never
	}
	addAccess(answer, by.tenant, base64.RawURLEncoding.EncodeToString(secret[:]))
	return answer, nil
}

// answerFor returns the metadata of a client with its id (RFC 7591 section 3.2.1).
func answerFor(doc []byte) (members, error) {
	var client struct {
		ID        string     `json:"client_id"`
		CreatedAt store.Time `json:"created_at"`
	}
	if len(doc) == 0 || json.Unmarshal(doc, &client) != nil {
		return nil, unavailable() // it has changed in the meantime
	}
	answer, err := metadataOf(doc)
	if err != nil {
		return nil, err
	}
	answer["client_id"] = encode(client.ID)
	answer["client_id_issued_at"] = encode(client.CreatedAt.Std().Unix())
	return answer, nil
}

// addAccess adds how the client is changed (RFC 7592 section 3). That has no address in a tenant without an issuer.
func addAccess(answer members, t *store.Tenant, token string) {
	if t.Issuer == "" {
		return
	}
	var id string
	_ = json.Unmarshal(answer["client_id"], &id) // answerFor wrote it
	answer["registration_access_token"] = encode(token)
	answer["registration_client_uri"] = encode(below(t, registerPath+"/"+id))
}

// create creates a client, within the limits for strangers.
func (h *Handler) create(ctx context.Context, by registrar, req mutation.Request) (*mutation.Answer, error) {
	if by.img.Count(by.Tenant, "registered") >= by.tenant.Quotas.MaxRegisteredClients {
		return nil, full()
	}
	req.Op = mutation.OpClientCreate
	return h.write(ctx, by, req)
}

// write makes a change, and repeats it while a leader is elected.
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
	case h.places <- struct{}{}:
		defer func() { <-h.places }()
	case <-ctx.Done():
		return nil, unavailable()
	}

	req.Tenant = by.Tenant
	req.ID = uuid.Must(uuid.NewV7()).String() // never fails
	req.Seed = make([]byte, secretBytes)
	rand.Read(req.Seed) // never fails
	for pause := 50 * time.Millisecond; ; pause *= 2 {
		req.AgeUS = time.Since(now).Microseconds()
		answer, err := h.Write(ctx, by.Actor, req)
		unknown := errors.Is(err, store.ErrUnknown)
		if !unknown && !errors.Is(err, store.ErrUnavailable) {
			return answer, err
		}

		req.Again = req.Again || unknown
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, unavailable()
		}
	}
}
