package provider

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// resources returns the resources (RFC 8707) that the client may request.
func (c client) resources() []string { return loginrules.Resources(c.tenant, c.Client) }

// requestedResources returns a request's resource parameters. Clients that were written for Auth0 or Hydra send
// audience instead. That parameter is not standard, so it counts only if it names an item of the audience that
// the token would have without it.
func requestedResources(form url.Values, audience []string) []string {
	if namesAudience(form, audience) {
		return form["audience"]
	}
	return form["resource"]
}

// namesAudience reports whether a request has no resource, and an audience parameter that is in the list.
func namesAudience(form url.Values, list []string) bool {
	isNamed := func(item string) bool { return loginrules.SameAudience(item, form.Get("audience")) }
	hasOnlyAudience := form.Has("audience") && strings.Join(form["resource"], "") == ""
	return hasOnlyAudience && slices.ContainsFunc(list, isNamed)
}

// selectResources returns the entries of allowed that a request's resource parameters name. It
// ignores the parameters if neither the client nor its tenant has any resources.
func (p *Provider) selectResources(ctx context.Context, c client, requested, allowed []string) ([]string, error) {
	if len(c.Audience) == 0 && len(c.tenant.Resources) == 0 {
		if strings.Join(requested, "") != "" {
			p.warned.once(ctx, c, "audience",
				"ignoring the resource parameter, because the client has no audience and the tenant has no resources")
		}
		return nil, nil
	}
	var selected []string
	for _, uri := range requested {
		if uri == "" { // the same as an omitted parameter (RFC 6749 section 3.1)
			continue
		}
		i := slices.Index(allowed, uri)
		if i < 0 {
			i = slices.IndexFunc(allowed, func(a string) bool { return loginrules.SameAudience(a, uri) })
		}
		if i < 0 {
			return nil, because(oauth.InvalidTarget,
				"the resource %.200q is not one of %q; see the client's audience, or the tenant's resources for a self-registered client",
				uri, allowed)
		}
		if !slices.Contains(selected, allowed[i]) {
			selected = append(selected, allowed[i])
		}
	}
	return selected, nil
}

// inferResources completes the resource parameters of a user's request. Some MCP clients send none, or only
// the server's origin. For a self-registered client without an audience, a missing parameter means the only
// allowed resource, and an origin means the only allowed resource at that origin.
func (c client) inferResources(requested, allowed []string) []string {
	if !c.Registered || len(c.Audience) > 0 {
		return requested
	}
	if strings.Join(requested, "") == "" && loginrules.ImpliesResource(c.Client, allowed) {
		return allowed
	}
	inferred := slices.Clone(requested)
	for i, uri := range requested {
		origin := loginrules.NormalizeAudience(uri)
		isElsewhere := func(a string) bool {
			return !strings.HasPrefix(loginrules.NormalizeAudience(a)+"/", origin+"/")
		}
		fitting := slices.DeleteFunc(slices.Clone(allowed), isElsewhere)
		if isOrigin := strings.Count(origin, "/") == 2; isOrigin && len(fitting) == 1 {
			inferred[i] = fitting[0]
		}
	}
	return inferred
}

// audience returns the services for which the tokens of g are intended. It may be empty.
func (c client) audience(g *grant) []string {
	if len(g.Resources) > 0 {
		return g.Resources
	}
	return c.Audience
}

// mayIntrospect reports whether the client with the ID caller may inspect c's access token g.
// A service must be in the audience of the token, not just of c (RFC 7662 section 4).
func (c client) mayIntrospect(caller string, g *grant) bool {
	if caller == c.ClientID || slices.Contains(c.audience(g), caller) {
		return true
	}
	for _, r := range c.tenant.Resources {
		isResource := func(uri string) bool { return loginrules.SameAudience(uri, r.URI) }
		if r.IntrospectionClient == caller && slices.ContainsFunc(c.audience(g), isResource) {
			return true
		}
	}
	return false
}
