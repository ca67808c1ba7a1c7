package provider

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// Access is what a user's tokens allow. See [Options.Restrict].
type Access struct {
	// Scopes always has offline_access in a request, because a plain OAuth client gets refresh tokens without
	// asking for that scope. If it is not granted, the user gets no refresh token and cannot use an earlier one.
	Scopes []string

	// Audience lists the services for which the tokens are intended. It is empty if the client has none.
	Audience []string

	// Named is set if Audience comes from the resource parameters of a login that is in progress. The user
	// must then get all of it, or be refused.
	Named bool

	// Removed, in a result, has the reason for each scope and service that was left out. See [Event.Removed].
	Removed []string
}

// A Restriction is an error with which [Options.Restrict] refuses a user. It revokes nothing.
type Restriction struct {
	Resource string // the resource that the user may not use, or "" if it is the client; shown to the user
	Reason   string // logged for the operator
}

func (e *Restriction) Error() string { return e.Reason }

// restrict removes from g what [Options.Restrict] does not allow the user. If the user is refused, the error
// is an invalid_grant that wraps a [Restriction].
func (p *Provider) restrict(ctx context.Context, c client, g *grant, u *account) error {
	if p.options.Restrict == nil {
		return nil
	}
	isLogin := g.Family == ""
	requested := Access{
		Scopes:   withOfflineAccess(g.Scopes),
		Audience: c.audience(g),
		Named:    isLogin && len(g.Resources) > 0,
	}
	granted, err := p.options.Restrict(ctx, c.session(g), u.claims, requested)
	audience := intersect(requested.Audience, granted.Audience)
	lostWholeAudience := len(audience) == 0 && len(requested.Audience) > 0
	if err == nil && lostWholeAudience { // in g, an empty list would mean the whole audience
		err = &Restriction{Resource: requested.Audience[0], Reason: "no audience remains"}
	}
	if _, refused := errors.AsType[*Restriction](err); refused {
		return &oauth.Error{Code: oauth.InvalidGrant, Reason: err}
	}
	if err != nil {
		return unavailable(ctx, err)
	}

	g.Scopes = intersect(g.Scopes, granted.Scopes)
	u.noRefresh, u.removed = !slices.Contains(granted.Scopes, oauth.ScopeOfflineAccess), granted.Removed
	if !slices.Equal(audience, requested.Audience) {
		if len(g.Resources) == 0 {
			g.NarrowedBy = byRestriction
		}
		g.Resources = audience
	}
	return nil
}

func withOfflineAccess(scopes []string) []string {
	if slices.Contains(scopes, oauth.ScopeOfflineAccess) {
		return scopes
	}
	return slices.Concat(scopes, []string{oauth.ScopeOfflineAccess})
}

// Restrict applies [Options.Restrict] to a login that has a user, and removes from l.Scopes those that the
// user may not have. Call it before asking for consent. The error is a [Restriction] or [ErrNoUser] if the
// user is refused.
//
// The endpoints apply the option again, so a page that does not call Restrict grants nothing more.
func (p *Provider) Restrict(r *http.Request, l *Login) error {
	if p.options.Restrict == nil {
		return nil
	}
	g := *l.grant
	l.copyUser(&g)
	g.Scopes = l.Scopes
	c := client{Client: l.Client, tenant: l.Tenant}
	u, err := p.account(r.Context(), c, &g, false)
	if errors.Is(err, oauth.InvalidGrant) {
		return oauth.From(err).Reason
	}
	if err != nil {
		return pageError(err)
	}
	l.Scopes = g.Scopes
	l.event = Event{
		Email:    u.email(),
		Audience: strings.Join(c.tokenAudience(&g), " "),
		Removed:  strings.Join(u.removed, "; "),
	}
	return nil
}
