package gate

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
)

// step is a client's use of a token: the presented one at this gate's resource, or one that was exchanged for it.
type step struct {
	loginrules.Step
	previous *loginrules.Step // nil for the original token

	// stamp is the presented token's, with the facts of this step. Their key is the ID of the original token.
	stamp      loginrules.Stamp
	originalID string
}

// lostScope is a scope that a token has, but would no longer be granted. A lost role has the same effect, but
// no name, because a [Token] lists no roles.
type lostScope struct {
	name, reason string
	role         int // the index of a lost role among the token's roles
}

// decide compares a token with the current files, and returns what remains of it. It reads no clock.
func (g *Gate) decide(files *recorder, token *signedToken, mayDropScopes bool) (*Token, error) {
	t, err := files.Tenant()
	if err != nil {
		return nil, err
	}
	isThisResource := func(uri string) bool { return loginrules.SameAudience(uri, g.options.Resource) }
	i := slices.IndexFunc(token.audience, isThisResource)
	switch {
	case t.State != "active":
		return nil, invalid("the tenant is suspended")
	case token.issuer != t.Issuer:
		return nil, invalid("its issuer is %q, but the tenant's is %q", token.issuer, t.Issuer)
	case i < 0:
		return nil, invalid("its audience is %.200q; a client that has this resource in its audience must request a token for it, "+
			"and a server that calls for its user must use token exchange", token.audience)
	}

	lost, err := decideChain(files, t, token, token.audience[i])
	if err != nil {
		return nil, err
	}
	if len(lost) == 0 {
		if scope := missing(g.options.Scopes, strings.Fields(token.Scope)); scope != "" {
			return nil, fmt.Errorf("%w: %s", ErrScope, scope)
		}
		return &token.Token, nil
	}

	// Without required scopes, the gate cannot tell whether the lost ones were the token's right to use the API.
	// A digest of the rules says nothing about a part of the scopes.
	canDecideRemainder := len(g.options.Scopes) > 0 && len(token.stamp.Rules) == 0
	if mayDropScopes && canDecideRemainder {
		narrowed := withoutScopes(token.Token, lost, loginrules.Dependencies(files, t, &files.err))
		if missing(g.options.Scopes, strings.Fields(narrowed.Scope)) == "" {
			return narrowed, nil
		}
	}
	return nil, invalid("%s", lost[0].reason)
}

// withoutScopes returns a token without the lost scopes and those that depend on them.
func withoutScopes(token Token, lost []lostScope, dependsOn func(string) []string) *Token {
	isLost := func(scope string) bool {
		return slices.ContainsFunc(loginrules.WithDependencies(scope, dependsOn), func(needed string) bool {
			return slices.ContainsFunc(lost, func(l lostScope) bool { return l.name == needed })
		})
	}
	scopes := strings.Fields(token.Scope)
	if slices.Contains(scopes, "email") && isLost("email") { // a gate does not receive the claims of other scopes
		token.Email = ""
	}
	token.Scope = strings.Join(slices.DeleteFunc(scopes, isLost), " ")
	for _, l := range lost {
		if l.name == "" {
			token.lostRoles += " " + strconv.Itoa(l.role)
		}
	}
	return &token
}

// decideChain decides a token's use at a resource, and every step that led to it. All steps are decided with the
// token's scopes, so a scope that one of them has lost affects only the tokens that have it.
func decideChain(files *recorder, t *reader.Tenant, token *signedToken, resource string) (lost []lostScope, err error) {
	chain := append(slices.Clip(token.earlier), loginrules.Step{
		Client:    token.ClientID,
		ClientUID: token.stamp.ClientUID,
		Secret:    token.stamp.Secret,
		TokenID:   token.ID,
		Audience:  []string{resource},
	})
	s := step{stamp: token.stamp, originalID: chain[0].TokenID}
	for i := len(chain) - 1; i >= 0; i-- {
		s.Step, s.previous = chain[i], nil
		if i > 0 {
			s.previous = &chain[i-1]
		}
		if len(s.Facts) > 0 {
			s.stamp.Facts = s.Facts
		}
		var where string
		if i < len(token.earlier) {
			where = " (at the earlier client " + s.Client + ")"
		}
		lostHere, err := decideStep(files, t, token, s)
		if err != nil {
			return nil, fmt.Errorf("%w%s", err, where)
		}
		for _, l := range lostHere {
			l.reason += where
			lost = append(lost, l)
		}
	}
	return lost, nil
}

// decideStep returns an error if a step is no longer allowed, and otherwise the scopes that it has lost.
func decideStep(files *recorder, t *reader.Tenant, token *signedToken, s step) (lost []lostScope, err error) {
	c, err := stepClient(files, t, s)
	switch {
	case err != nil:
		return nil, err
	case !c.Enabled:
		return nil, invalid("the client is disabled")
	case c.UID != s.ClientUID:
		return nil, invalid("the client has been deleted and created again")
	case missing(s.Audience, loginrules.Resources(t, c)) != "":
		return nil, invalid("the client may no longer use this resource")
	case s.KeyID != "" && !token.verifiedBy.has(s.KeyID):
		return nil, errSignature
	case s.previous != nil:
		err = loginrules.CheckExchange(t, c, s.Secret, *s.previous)
	case token.IsService:
		err = loginrules.CheckService(c, s.Secret)
	}
	if err != nil {
		return nil, invalid("%v", err)
	}

	scopes := strings.Fields(token.Scope)
	var allowed []string
	if token.IsService {
		allowed = c.EffectiveScopes(t)
		if s.previous == nil {
			lost, err = decideService(c, token)
		}
	} else {
		allowed = c.LoginScopes(t, func(name string) bool {
			if !slices.Contains(scopes, name) { // the verdict must not depend on other scopes
				return false
			}
			_, err := files.Scope(t.Slug, name)
			return err == nil
		})
		lost, err = decidePerson(files, t, c, token, s)
	}
	if err != nil {
		return nil, err
	}
	for _, scope := range scopes {
		if !slices.Contains(allowed, scope) {
			lost = append(lost, lostScope{name: scope, reason: "the client may no longer have the scope " + scope})
		}
	}
	return lost, nil
}

// stepClient returns a step's client. One that comes from a metadata document has only what the tenant gives it.
func stepClient(files *recorder, t *reader.Tenant, s step) (*reader.Client, error) {
	c, err := files.Client(t.Slug, s.Client)
	if !errors.Is(err, reader.ErrNotFound) {
		return c, err
	}
	metadata, err := url.Parse(s.Client)
	switch {
	case err != nil || metadata.Scheme != "https":
		return nil, invalid("the client has been deleted")
	case !loginrules.TrustsHost(t, metadata.Hostname()):
		return nil, invalid("the client's host is no longer in the tenant's client_metadata_hosts")
	}
	return &reader.Client{
		ClientID:   s.Client,
		UID:        s.ClientUID,
		Enabled:    true,
		Registered: true,
		Scopes:     t.RegistrationScopes,
	}, nil
}

// decideService returns the roles and scopes that the settings of a token's service take away.
func decideService(c *reader.Client, token *signedToken) (lost []lostScope, err error) {
	if c.Settings == nil { // only in a copy that a gate saved before 1.0.0; nodes now send at least an empty object
		return nil, nil
	}
	service, err := loginrules.ParseService(c.Settings)
	if err != nil {
		return nil, invalid("the client's setting %s is invalid; see cpctl lint", loginrules.KeycloakSetting)
	}
	for i, role := range token.roles {
		if !service.Has(role) {
			lost = append(lost, lostScope{role: i, reason: "the service no longer has the role " + role.Name})
		}
	}
	for scope := range strings.FieldsSeq(token.Scope) {
		if service.Withholds(scope) {
			lost = append(lost, lostScope{name: scope, reason: "the scope " + scope + " is withheld from the service"})
		}
	}
	return lost, nil
}

// decidePerson applies the tenant's login, and returns the scopes that its restrictions take away.
func decidePerson(files *recorder, t *reader.Tenant, c *reader.Client, token *signedToken, s step) (lost []lostScope, err error) {
	if t.Login == nil {
		return nil, invalid("the tenant no longer has a login")
	}
	if err := loginrules.CheckSubject(files, t, c, token.Subject); err != nil {
		return nil, invalid("%v", err)
	}
	if err := loginrules.CheckUpstream(c, t.Login.Upstream); err != nil {
		return nil, invalid("%v", err)
	}
	dropped, err := s.stamp.CheckPerson(t, s.originalID, loginrules.Request{
		Client:    c.ClientID,
		Scopes:    strings.Fields(token.Scope),
		Named:     s.Audience,
		Resources: t.Resources,
		DependsOn: loginrules.Dependencies(files, t, &files.err),
	})
	if refusal, ok := errors.AsType[*loginrules.Refusal](err); ok && refusal.Kind == loginrules.KindUnsupported {
		return nil, err // the gate cannot decide, so the token may be valid
	}
	if err != nil {
		return nil, invalid("%v", err)
	}
	for _, refusal := range dropped {
		lost = append(lost, lostScope{name: refusal.Target, reason: refusal.Reason})
	}
	return lost, nil
}

// missing returns the first of the wanted items that a list lacks, or "".
func missing(wanted, list []string) string {
	for _, item := range wanted {
		if !slices.Contains(list, item) {
			return item
		}
	}
	return ""
}
