package provider

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// This file applies the settings of a client that comes from Keycloak: its service account, and the audience that
// derives from roles.

func (c client) keycloakService() (loginrules.KeycloakService, error) {
	service, err := loginrules.ParseService(c.Settings)
	if err != nil {
		response := oauth.UnauthorizedClient.Describe("the client's setting %s is invalid", loginrules.KeycloakSetting)
		err = because(response, "client %s: %v", c.ClientID, err)
	}
	return service, err
}

// withholdScopes removes the scopes for which a service lacks the role from its own grant. This also applies
// without Keycloak mode, so that turning the mode off grants nothing.
func (c client) withholdScopes(g *grant) error {
	service, err := c.keycloakService()
	g.Scopes = slices.DeleteFunc(g.Scopes, service.Withholds)
	return err
}

// serviceClaims returns the claims about the service that is the subject of c's access token g. Its roles need a
// scope that lists them, like a person's. Its fixed claims need one only after an exchange, because that token
// belongs to another client.
func (p *Provider) serviceClaims(ctx context.Context, c client, g *grant) (_ map[string]any, err error) {
	subject := c
	if g.isExchanged() {
		if subject, err = p.client(ctx, g.Subject); err != nil {
			return nil, err
		}
	}
	service, err := subject.keycloakService()
	if err != nil || subject.Registered {
		return nil, err
	}
	all, fixed := service.RoleClaims(), loginrules.ServiceClaims(subject.Settings)
	maps.Copy(all, fixed)
	claims, err := p.userClaims(ctx, c, account{claims: all}, g.Scopes)
	if err == nil && !g.isExchanged() {
		maps.Copy(claims, fixed)
	}
	return claims, err
}

// roleAudience returns the APIs that the roles in a token's claims add to its audience. Restrictions are applied
// to them separately, so that they can neither save a login nor make it fail.
func (p *Provider) roleAudience(ctx context.Context, c client, g *grant, u account, claims map[string]any) ([]string, error) {
	apis := loginrules.RoleAudience(c.tenant, c.Client, claims)
	restrictionsApply := p.options.Restrict != nil && !g.isMachine()
	if len(apis) == 0 || !restrictionsApply {
		return apis, nil
	}
	requested := Access{Scopes: withOfflineAccess(g.Scopes), Audience: apis}
	granted, err := p.options.Restrict(ctx, c.session(g), u.claims, requested)
	if _, refused := errors.AsType[*Restriction](err); refused {
		return nil, nil
	}
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	return intersect(apis, granted.Audience), nil
}
