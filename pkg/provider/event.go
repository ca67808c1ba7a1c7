package provider

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"

	"github.com/cpctl/cpctl/internal/base/caller"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Event describes a token response, a finished login or logout, an inactive token or a refusal. See [Options.Observe].
type Event struct {
	// Tenant is the tenant's slug. It is empty if the request matched no tenant.
	Tenant string

	// Endpoint is authorize, token, introspect, userinfo, revoke, end_session, device_authorization,
	// metadata or keys. The end of a login counts as authorize. Endpoint is empty if Tenant is.
	Endpoint string

	// GrantType is set for a token request with a supported grant type.
	GrantType string

	// Client is set only if the client exists, because a mistyped ID may be a secret.
	Client string

	// Subject is the user, if known. For a client_credentials token, it is the client.
	Subject string

	// Email is the user's email claim, and SessionID the ID of the user's session, if they are known.
	Email, SessionID string

	// Scopes and Audience are what a finished login or an exchange was granted, as space-separated lists. Removed
	// explains what [Options.Restrict] left out. For a login, the last two reflect restrictions only after
	// [Provider.Restrict].
	Scopes, Audience, Removed string

	// SubjectTokenID is the jti of the token that an exchange presented, and TokenID that of the new one.
	SubjectTokenID, TokenID string

	// Error is the OAuth error code, or empty on success. Every internal failure is temporarily_unavailable.
	Error string

	// Reason explains Error to the operator, and may say more than the caller is allowed to know. It
	// never contains a credential.
	Reason string

	// ClientFault is set if the request failed because a self-registered client's metadata document or keys were
	// temporarily unavailable. Anyone can cause that, so it should fire no alert.
	ClientFault bool
}

// call is the state of a request, which its context carries.
type call struct {
	tenant     *reader.Tenant
	remoteAddr string

	// client is the first client that a request to a protocol endpoint names. What the request stores
	// counts against that client's share of a [Memory].
	client string

	// event collects what is known about the request. Nothing changes it while the application's pages
	// have the request, because they may use it from several goroutines.
	event    Event
	observed bool // the event will go to Options.Observe
}

type callKey struct{}

func callOf(ctx context.Context) *call {
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		return c
	}
	return &call{}
}

func tenantOf(ctx context.Context) *reader.Tenant { return callOf(ctx).tenant }

// network returns the caller's IPv4 address or IPv6 /64 network, to which limits apply.
func (c *call) network() netip.Prefix { return caller.Network(caller.Parse(c.remoteAddr)) }

// begin returns a copy of r that belongs to a tenant, which is nil if none matched. The endpoint is
// empty for a request to the application's pages.
func (p *Provider) begin(r *http.Request, tenant *reader.Tenant, endpoint string) *http.Request {
	isPage := tenant != nil && endpoint == ""
	c := &call{tenant: tenant, remoteAddr: r.RemoteAddr, observed: p.options.Observe != nil && !isPage}
	if tenant != nil {
		c.event.Tenant, c.event.Endpoint = tenant.Slug, endpoint
	}
	return r.WithContext(context.WithValue(r.Context(), callKey{}, c))
}

// note adds what is known about a request to its event. The first value of each field stays.
func note(ctx context.Context, known Event) {
	if c := callOf(ctx); c.observed {
		if c.event.GrantType == "" && known.GrantType != "" { // a store may be reading it with [OwnerOf]
			c.event.GrantType = known.GrantType
		}
		c.event.Subject = cmp.Or(c.event.Subject, known.Subject)
		c.event.Email = cmp.Or(c.event.Email, known.Email)
		c.event.SessionID = cmp.Or(c.event.SessionID, known.SessionID)
		c.event.Scopes = cmp.Or(c.event.Scopes, known.Scopes)
		c.event.Audience = cmp.Or(c.event.Audience, known.Audience)
		c.event.Removed = cmp.Or(c.event.Removed, known.Removed)
		c.event.SubjectTokenID = cmp.Or(c.event.SubjectTokenID, known.SubjectTokenID)
		c.event.TokenID = cmp.Or(c.event.TokenID, known.TokenID)
		c.event.ClientFault = c.event.ClientFault || known.ClientFault
	}
}

// noteClient records the client of a request to a protocol endpoint. The caller of an introspection is not
// replaced by the token's client.
func noteClient(ctx context.Context, id string) {
	if c := callOf(ctx); c.event.Endpoint != "" && c.client == "" {
		c.client = id
	}
}

// observe reports the outcome of a request. A nil err means success.
func (p *Provider) observe(r *http.Request, err error) {
	c := callOf(r.Context())
	if !c.observed {
		return
	}
	event := c.event
	event.Client = c.client
	if err != nil {
		event.Error, event.Reason = string(oauth.From(err).Code), reason(err)
		if event.Error == string(oauth.ServerError) {
			event.Error = temporarilyUnavailable
		}
	}
	p.options.Observe(r, event)
}

// reason returns the most exact explanation that an error has.
func reason(err error) string {
	e := oauth.From(err)
	if e.Reason != nil {
		return e.Reason.Error()
	}
	return cmp.Or(e.Description, string(e.Code))
}

// because returns a copy of e with a reason that only the operator sees, as Event.Reason.
func because(e error, format string, args ...any) error {
	explained := oauth.From(e)
	explained.Reason = fmt.Errorf(format, args...)
	return explained
}

// errUnavailable is a failure of the store, the files or the application. The client may retry.
var errUnavailable = oauth.ServerError

const temporarilyUnavailable = "temporarily_unavailable"

// unavailable returns errUnavailable for an internal error. The cause goes to the request's event, or
// else to the log.
func unavailable(ctx context.Context, err error) error {
	c := callOf(ctx)
	if c.observed {
		return because(errUnavailable, "%v", err)
	}
	slog.ErrorContext(ctx, "request failed", "tenant", c.event.Tenant, "error", err)
	return errUnavailable
}
