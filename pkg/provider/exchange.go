package provider

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// An exchange accepts and issues only access tokens. Spring Security labels them with their format, jwtTokenType
// (RFC 8693 section 3).
const (
	accessTokenType = "urn:ietf:params:oauth:token-type:access_token"
	jwtTokenType    = "urn:ietf:params:oauth:token-type:jwt"
)

// maxExchanges limits the length of a chain, and with it the size of a token and the cost of checking it.
const maxExchanges = 3

// exchangeAccessToken implements token exchange (RFC 8693). It stores nothing.
func (p *Provider) exchangeAccessToken(ctx context.Context, c client, form url.Values) (*tokenResponse, error) {
	if err := loginrules.CanExchange(c.Client); err != nil {
		return nil, oauth.UnauthorizedClient.Describe("%v", err)
	}
	switch subjectType := form.Get("subject_token_type"); {
	case form.Get("subject_token") == "":
		return nil, invalidRequest("subject_token is missing")
	case subjectType != accessTokenType && subjectType != jwtTokenType:
		return nil, invalidRequest("subject_token_type must be " + accessTokenType + " or " + jwtTokenType)
	case cmp.Or(form.Get("requested_token_type"), accessTokenType) != accessTokenType:
		return nil, invalidRequest("requested_token_type must be " + accessTokenType)
	case form.Get("actor_token") != "" || form.Get("actor_token_type") != "":
		return nil, invalidRequest("actor_token is not supported; the actor is the client")
	}
	g, err := p.continueChain(ctx, c, form.Get("subject_token"))
	if err != nil {
		return nil, err
	}

	targets := slices.Concat(form["resource"], form["audience"])
	if g.Resources, err = p.selectResources(ctx, c, targets, c.Audience); err != nil {
		return nil, err
	}
	if len(g.Resources) == 0 {
		if len(c.Audience) != 1 {
			return nil, oauth.InvalidTarget.Describe(
				"resource or audience must name an item of the client's audience, which has %d", len(c.Audience))
		}
		g.Resources = c.Audience
	}
	available := g.Scopes
	if requested := strings.Fields(form.Get("scope")); len(requested) > 0 {
		g.Scopes = intersect(c.withImpliedScopes(requested), available)
	}
	u, err := p.checkStep(ctx, c, g)
	if err != nil {
		return nil, refuseExchange(oauth.InvalidTarget, err)
	}
	note(ctx, Event{
		Scopes:   strings.Join(g.Scopes, " "),
		Audience: strings.Join(g.Resources, " "),
		Removed:  strings.Join(u.removed, "; "),
	})
	if len(g.Scopes) == 0 {
		return nil, because(errNoSharedScope,
			"subject_token has the scopes %q, the client has %q, and the request names %.200q",
			available, c.scopes, form.Get("scope"))
	}
	return p.issueAccessToken(ctx, c, *g, u)
}

var (
	errInactiveSubject = invalidRequest("subject_token is not an active access token of this issuer")
	errNotRecipient    = oauth.UnauthorizedClient.Describe("subject_token is not meant for this client")
	errNoSharedScope   = oauth.InvalidScope.Describe("subject_token, the client and the request have no scope in common")
)

// refuseExchange returns the response for a step that has failed with err.
func refuseExchange(response, err error) error {
	if errors.Is(err, errUnavailable) {
		return err
	}
	return because(response, "%s", reason(err))
}

// continueChain checks that c may exchange a token. It returns a grant for c with the scopes that the token still
// has, and without an audience.
func (p *Provider) continueChain(ctx context.Context, c client, token string) (*grant, error) {
	t, err := p.lookUpAccessToken(ctx, token)
	if err != nil {
		return nil, refuseExchange(errInactiveSubject, err)
	}
	note(ctx, Event{SubjectTokenID: t.id})
	audience := t.issuedFor
	if len(audience) == 0 {
		audience = t.owner.Audience
	}
	step := loginrules.Step{
		Client:    t.Client,
		ClientUID: t.UID,
		Secret:    t.SecretRef,
		TokenID:   t.id,
		Stored:    !t.stateless,
		Audience:  loginrules.ExchangeAudience(c.tenant, c.Client, audience),
	}
	until := time.Unix(t.Until.Unix(), 0) // as in the claim exp
	switch {
	case !time.Now().Before(until):
		return nil, because(errInactiveSubject, "the access token has expired")
	case len(step.Audience) == 0:
		return nil, because(errNotRecipient,
			"the caller is neither in the token's audience %q, nor the introspection_client of such a resource",
			audience)
	case len(t.earlier) >= maxExchanges:
		return nil, oauth.UnauthorizedClient.Describe("subject_token is the result of %d exchanges, which is the limit",
			maxExchanges)
	}
	t.Resources = step.Audience
	if _, err := p.checkStep(ctx, t.owner, t.grant); err != nil {
		return nil, refuseExchange(errInactiveSubject, err)
	}

	g := &grant{
		Client:    c.ClientID,
		UID:       c.UID,
		Subject:   t.Subject,
		Family:    t.Family,
		SessionID: t.SessionID,
		Scopes:    t.Scopes,
		Until:     until,
		ACR:       t.ACR,
		AuthTime:  t.AuthTime,
		revision:  max(t.revision, t.owner.Revision),
	}
	if c.secret != nil {
		g.SecretRef = loginrules.SecretRef(c.secret)
	}
	if t.signed != nil {
		step.KeyID, g.previous = t.signed.keyID, t.stamp
	}
	g.earlier = append(t.earlier, step)
	return g, nil
}

// checkStep checks one token of a chain as a plain token is checked, and narrows its scopes. Its whole audience
// must remain. It does not look for revocations in the store, and starts no recheck of the person.
func (p *Provider) checkStep(ctx context.Context, c client, g *grant) (u account, err error) {
	audience := g.Resources
	if err := cmp.Or(c.narrow(g), c.checkOrigin(g)); err != nil {
		return u, err
	}
	if !g.isMachine() {
		if u, err = p.account(ctx, c, g, false); err != nil {
			return u, err
		}
	}
	for _, uri := range audience {
		if !slices.Contains(g.Resources, uri) {
			return u, because(oauth.InvalidGrant,
				"the audience %q is no longer allowed for %s; see the client's audience and login.restrict",
				uri, c.ClientID)
		}
	}
	return u, nil
}

// checkEarlierSteps checks the tokens from which t comes, and removes from t the scopes that they have lost.
func (p *Provider) checkEarlierSteps(ctx context.Context, t accessToken) error {
	for i, step := range t.earlier {
		isStepKey := func(k jose.JSONWebKey) bool { return k.KeyID == step.KeyID }
		if step.KeyID != "" && !slices.ContainsFunc(t.signed.keys, isStepKey) {
			return because(oauth.InvalidGrant,
				"an earlier token of the chain is not signed with one of the tenant's keys")
		}
		if !step.Stored {
			if err := p.checkNotRevoked(ctx, step.TokenID); err != nil {
				return err
			}
		}
		c, err := p.client(ctx, step.Client)
		if err == nil {
			g := *t.grant
			g.Client, g.UID, g.SecretRef = step.Client, step.ClientUID, step.Secret
			g.Resources, g.earlier = step.Audience, t.earlier[:i]
			_, err = p.checkStep(ctx, c, &g)
			t.Scopes, t.revision = g.Scopes, max(t.revision, c.Revision)
		}
		if err != nil {
			return because(err, "%s (at the earlier client %s)", reason(err), step.Client)
		}
	}
	return nil
}

// exchangedGrant returns the grant of an exchanged token. A person's session comes from the original's entry
// in the store, so the token ends with that entry.
func (p *Provider) exchangedGrant(ctx context.Context, claims *accessClaims) (*grant, error) {
	if !p.options.TokenExchange || len(claims.Chain) < 2 {
		return nil, because(oauth.InvalidGrant,
			"the token comes from an exchange, which this provider does not support")
	}
	last := len(claims.Chain) - 1
	g := claims.grant(claims.Chain[last].ClientUID, claims.Chain[last].Secret)
	g.earlier = claims.Chain[:last]
	if first := g.earlier[0]; first.Stored {
		original, err := p.read(ctx, kindAccess, first.TokenID)
		if err != nil {
			return nil, err
		}
		g.Family, g.SessionID, g.LastLogout = original.Family, original.SessionID, original.LastLogout
		g.ACR, g.AuthTime = original.ACR, original.AuthTime
	}
	return g, nil
}

// actor is the claim act (RFC 8693 section 4.1).
type actor struct {
	Subject  string `json:"sub"`
	Previous *actor `json:"act,omitempty"`
}

// actor returns the clients that have exchanged tokens to obtain g.
func (g *grant) actor() *actor {
	var previous *actor
	for _, step := range g.earlier[1:] {
		previous = &actor{step.Client, previous}
	}
	return &actor{g.Client, previous}
}
