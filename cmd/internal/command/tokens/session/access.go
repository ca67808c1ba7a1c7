package session

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewAccess returns the command "cpctl tenant access". resolve turns its argument into a tenant.
func NewAccess(env *cli.Env, resolve func(*cli.Env, string) (store.Ref, error)) *cobra.Command {
	cmd := &cobra.Command{
		Use: "access SLUG", Short: "Show who may use each client, scope and resource",
		Long: `Show which people may log in to a tenant through cpctl-provider, and who of them may use each
client, scope and resource. Services are not affected by these rules. For a client with the token
exchange grant, also show which tokens it may exchange, and what the new tokens give access to.

With --claim, show what a person with exactly those claims gets, and which rule decides. Repeat a
name for a claim that is a list. An email address counts as verified, unless you also pass
email_verified=false.`,
		Example: "  cpctl tenant access acme\n  cpctl tenant access acme --claim groups=eng --claim groups=sre",
		Args:    cli.ExactArgs("SLUG"), ValidArgsFunction: cli.CompleteNames(env, kinds.Tenant, 1),
	}
	claimFlags := cmd.Flags().StringArray("claim", nil, "show the access of a person with the claim `NAME=VALUE` (repeatable)")
	read, from := reading.NewFlags(cmd), reading.NewFromFlag(env, cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		ref, err := resolve(env, args[0])
		if err != nil {
			return err
		}
		user, err := parseUser(*claimFlags)
		if err != nil {
			return err
		}
		return from.Read(func(ctx context.Context, s reading.Source) error {
			objects, info, err := reading.ReadState(ctx, s, []string{ref.Tenant}, read.ReadOptions, kinds.Tenant, kinds.Client, kinds.Scope, kinds.Keyset)
			if err != nil {
				return err
			}
			reading.NoteAge(env, read, info)
			t, err := decodeTenant(objects)
			if err != nil {
				return err
			}
			if t.Login == nil {
				env.Note("tenant %q has no login, so it serves only services", ref.Tenant)
			} else if sub := user.Claims.Text("sub"); sub != "" {
				user.Claims["sub"] = strings.TrimPrefix(sub, t.Login.Subject("")) // as it appears in tokens
			}
			return t.show(env, user, info.Index)
		})
	}
	return cmd
}

// parseUser returns the person that the values of --claim describe.
func parseUser(flags []string) (loginrules.User, error) {
	user := loginrules.User{Claims: claims.Set{}, TrustEmail: true}
	for _, flag := range flags {
		name, value, err := parseClaim(flag)
		if err != nil {
			return user, err
		}
		switch earlier := user.Claims[name].(type) {
		case nil:
			user.Claims[name] = value
		case []any:
			user.Claims[name] = append(earlier, value)
		default:
			user.Claims[name] = []any{earlier, value}
		}
	}
	return user, nil
}

// tenant holds a tenant's documents in the types that the provider uses.
type tenant struct {
	reader.Tenant
	clients   map[string]*reader.Client
	dependsOn map[string][]string // by scope
	claims    map[string][]string // by scope
	listed    []string            // the resources in the tenant or in a client's audience
	keys      []reader.Key
	rows      []row
}

// row is one item of the output: the login itself, a client, a scope or a resource.
type row struct {
	Kind loginrules.Kind `json:"kind"`
	Name string          `json:"name"`
	Who  string          `json:"who"`

	// Exchange is nil unless the row is a client that can exchange tokens; with --claim, the person's tokens.
	Exchange *exchange `json:"exchange,omitempty"`

	// The remaining fields are set only with --claim. For a client, Scopes and Audience are what the person
	// gets if the client requests all its scopes and names no resource.
	Allowed  *bool    `json:"allowed,omitempty"`
	Reason   string   `json:"reason,omitempty"`
	Scopes   []string `json:"scopes,omitempty"`
	Audience []string `json:"audience,omitempty"`
}

// exchange is what a client reaches with the token exchange grant.
type exchange struct {
	From   []string `json:"from"` // the audiences of the tokens that it may exchange
	To     []string `json:"to"`
	Scopes []string `json:"scopes"`
}

// String returns a clause to append to a row's text. The receiver may be nil.
func (x *exchange) String() string {
	if x == nil {
		return ""
	}
	return fmt.Sprintf("; exchanges tokens for %s to reach %s with %s", strings.Join(x.From, " or "), strings.Join(x.To, " and "), strings.Join(x.Scopes, " "))
}

// decodeTenant decodes a tenant with its clients, scopes and keys, and lists the rows of the output.
func decodeTenant(objects []reading.Object) (*tenant, error) {
	t := &tenant{clients: map[string]*reader.Client{}, dependsOn: map[string][]string{}, claims: map[string][]string{}}
	names := map[loginrules.Kind][]string{}
	add := func(kind loginrules.Kind, more ...string) { names[kind] = append(names[kind], more...) }
	for _, o := range objects {
		var err error
		switch o.Ref.Kind {
		case kinds.Tenant:
			err = json.Unmarshal(o.Document, &t.Tenant)
		case kinds.Client:
			client := new(reader.Client)
			err = json.Unmarshal(o.Document, client)
			t.clients[o.Ref.Name] = client
			add(loginrules.KindClient, o.Ref.Name)
			add(loginrules.KindResource, client.Audience...)
		case kinds.Scope:
			var scope reader.Scope
			err = json.Unmarshal(o.Document, &scope)
			t.dependsOn[o.Ref.Name], t.claims[o.Ref.Name] = scope.DependsOn, scope.Claims
			add(loginrules.KindScope, o.Ref.Name)
		case kinds.Keyset:
			var keyset struct{ Keys, More []reader.Key }
			err = json.Unmarshal(o.Document, &keyset)
			t.keys = append(keyset.Keys, keyset.More...)
		}
		if err != nil {
			return nil, err
		}
	}
	if t.Login == nil {
		return t, nil
	}

	add(loginrules.KindLogin, t.Login.Upstream)
	for _, r := range t.Resources {
		add(loginrules.KindResource, r.URI)
	}
	t.listed = slices.Compact(slices.Sorted(slices.Values(names[loginrules.KindResource])))
	for _, r := range t.Login.Restrict {
		add(loginrules.Target(r))
		if u, err := url.Parse(r.Client); err == nil && u.Scheme == "https" && loginrules.TrustsHost(&t.Tenant, u.Hostname()) {
			t.clients[r.Client] = &reader.Client{ // what a typical metadata document describes
				ClientID: r.Client, Enabled: true, Registered: true, GrantTypes: []string{store.GrantAuthorizationCode}, Scopes: t.RegistrationScopes,
			}
		}
	}
	for _, kind := range []loginrules.Kind{loginrules.KindLogin, loginrules.KindClient, loginrules.KindScope, loginrules.KindResource} {
		slices.Sort(names[kind])
		for _, name := range slices.Compact(names[kind]) {
			t.rows = append(t.rows, row{Kind: kind, Name: name})
		}
	}
	return t, nil
}

func (t *tenant) dependencies(scope string) []string { return t.dependsOn[scope] }

func (t *tenant) hasScope(name string) bool {
	_, ok := t.dependsOn[name]
	return ok
}

// closedBecause returns why no person can use a target, whatever the rules say, or "".
func (t *tenant) closedBecause(r row) string {
	c := t.clients[r.Name]
	switch {
	case t.State != store.TenantActive:
		return "the tenant is suspended"
	case r.Kind != loginrules.KindClient:
		return ""
	case c == nil:
		return "the client is unknown"
	case !c.Enabled:
		return "the client is disabled"
	case !loginrules.LogsInPeople(c.GrantTypes) && !slices.Contains(c.GrantTypes, store.GrantTokenExchange):
		return "the client is a service"
	case t.Issuer == "":
		return "the tenant has no issuer"
	case strings.HasPrefix(c.TokenEndpointAuthMethod, "client_secret_") && len(c.Secrets) == 0:
		return "the client has no secret"
	}
	if fields := loginrules.UnsupportedFields(c); len(fields) > 0 {
		return "cpctl-provider does not support the client's " + fields[0]
	}
	if alg := c.IDTokenSignedResponseAlg; alg != "" && loginrules.KeyPlanOf(&t.Tenant, t.keys).Gap(alg) == 0 {
		return "the tenant has no keys for the client's id_token_signed_response_alg"
	}
	if err := loginrules.CheckUpstream(c, t.Login.Upstream); err != nil {
		return err.Error()
	}
	if !loginrules.LogsInPeople(c.GrantTypes) {
		_, reason := t.reach(c, nil)
		return reason
	}
	return ""
}

// reach returns what a client reaches by exchanging a person's tokens, or else why it reaches nothing. If user is nil,
// it ignores the rules.
func (t *tenant) reach(c *reader.Client, user *loginrules.User) (_ *exchange, reason string) {
	if err := loginrules.CanExchange(c); err != nil {
		return nil, err.Error()
	}
	x := &exchange{To: c.Audience, Scopes: c.EffectiveScopes(&t.Tenant)}
	for _, resource := range t.listed {
		if len(loginrules.ExchangeAudience(&t.Tenant, c, []string{resource})) > 0 {
			x.From = append(x.From, resource)
		}
	}
	switch {
	case len(x.From) == 0:
		return nil, "the client is neither a resource's introspection_client nor in a client's audience"
	case len(x.To) == 0:
		return nil, "the client has no audience to exchange tokens for"
	case len(x.Scopes) == 0:
		return nil, "the client has no scopes"
	case user == nil:
		return x, ""
	}

	from := loginrules.Decide(t.Login, *user, loginrules.Request{Audience: x.From, Resources: t.Resources})
	to := loginrules.Decide(t.Login, *user, loginrules.Request{Client: c.ClientID, Scopes: x.Scopes, DependsOn: t.dependencies, Audience: x.To, Resources: t.Resources})
	if refusal := cmp.Or(to.Refusal, from.Refusal); refusal != nil {
		return nil, refusal.Reason
	}
	if len(to.Scopes) == 0 {
		return nil, "no scope remains: " + to.Dropped[0].Reason
	}
	return &exchange{From: from.Audience, To: to.Audience, Scopes: to.Scopes}, ""
}

// audience returns the audience of a client's tokens if its request names no resource.
func (t *tenant) audience(c *reader.Client) []string {
	var resources []string
	for _, r := range t.Resources {
		resources = append(resources, r.URI)
	}
	if loginrules.ImpliesResource(c, resources) {
		return resources
	}
	return c.Audience
}

// who describes the people who may use a target.
func (t *tenant) who(r row) string {
	if reason := t.closedBecause(r); reason != "" {
		return "nobody, because " + reason
	}
	conditions := t.restrictions(r.Kind, r.Name)
	switch c := t.clients[r.Name]; {
	case r.Kind == loginrules.KindLogin && len(t.Login.Deny) > 0:
		return loginreview.Rules(t.Login.Allow...) + ", except " + loginreview.Rules(t.Login.Deny...)
	case r.Kind == loginrules.KindLogin:
		return loginreview.Rules(t.Login.Allow...)
	case r.Kind == loginrules.KindScope:
		for _, needed := range loginrules.WithDependencies(r.Name, t.dependencies)[1:] {
			if t.restrictions(r.Kind, needed) != nil {
				conditions = append(conditions, "only those who may use scope "+needed)
			}
		}
	case r.Kind == loginrules.KindClient:
		isOpen := func(resource string) bool { return t.restrictions(loginrules.KindResource, resource) == nil }
		coversID := func(r reader.Restriction) bool { return loginrules.Applies(r, loginrules.KindResource, c.ClientID) }
		if audience := t.audience(c); len(audience) > 0 && !slices.ContainsFunc(audience, isOpen) {
			conditions = append(conditions, "only those who may use resource "+strings.Join(audience, " or "))
		} else if len(audience) == 0 && slices.ContainsFunc(t.Login.Restrict, coversID) {
			conditions = append(conditions, "only those who may use resource "+c.ClientID)
		}
		addsNothing := func(resource string) bool { // a client's own restriction also closes its resources
			return slices.Equal(t.restrictions(loginrules.KindResource, resource), t.restrictions(r.Kind, r.Name))
		}
		if !loginrules.LogsInPeople(c.GrantTypes) && !slices.ContainsFunc(r.Exchange.From, addsNothing) {
			conditions = append(conditions, "only those who may use resource "+strings.Join(r.Exchange.From, " or "))
		}
	}
	if len(conditions) == 0 {
		return loginreview.Everyone
	}
	return strings.Join(conditions, "; ")
}

// restrictions describes each restriction of a target.
func (t *tenant) restrictions(kind loginrules.Kind, name string) (descriptions []string) {
	names := []string{name}
	if kind == loginrules.KindResource {
		kind, names = loginrules.KindAudience, loginrules.AudienceNames(name, t.Resources)
	}
	for _, r := range t.Login.Restrict {
		if loginrules.Applies(r, kind, names...) {
			descriptions = append(descriptions, loginreview.Who(r.Allow))
		}
	}
	return descriptions
}

// decide sets the fields of a row that say whether the person may use its target, and why.
func (t *tenant) decide(r *row, user loginrules.User) {
	r.Allowed, r.Exchange = new(bool), nil
	if r.Reason = t.closedBecause(*r); r.Reason != "" {
		return
	}
	if sub := user.Claims.Text("sub"); sub != "" && t.clients[t.Login.Subject(sub)] != nil {
		r.Reason = loginrules.ErrSubjectTaken.Error()
		return
	}
	request := loginrules.Request{DependsOn: t.dependencies, Resources: t.Resources}
	var noExchange string // why a client without logins cannot exchange the person's tokens
	switch r.Kind {
	case loginrules.KindClient:
		c := t.clients[r.Name]
		request.Client, request.Scopes, request.Audience = r.Name, c.LoginScopes(&t.Tenant, t.hasScope), t.audience(c)
		var reason string
		if r.Exchange, reason = t.reach(c, &user); !loginrules.LogsInPeople(c.GrantTypes) {
			noExchange = reason
		}
	case loginrules.KindScope:
		request.Scopes = []string{r.Name}
	case loginrules.KindResource:
		request.Named = []string{r.Name}
	}

	d := loginrules.Decide(t.Login, user, request)
	switch {
	case d.Refusal != nil && d.Refusal.Kind == loginrules.KindLogin && r.Kind != loginrules.KindLogin:
		r.Reason = "may not log in"
	case d.Refusal != nil:
		r.Reason = d.Refusal.Reason
	case noExchange != "":
		r.Reason = noExchange
		return
	case r.Kind == loginrules.KindScope && len(d.Dropped) > 0:
		r.Reason = d.Dropped[0].Reason
	case r.Kind == loginrules.KindLogin:
		*r.Allowed, r.Reason = true, "login.allow has "+loginreview.Rules(d.Rules[0])
	case len(d.Rules) > 1 && t.restrictions(r.Kind, r.Name) != nil:
		*r.Allowed, r.Reason = true, "login.restrict has "+loginreview.Rules(d.Rules[1])
	default:
		*r.Allowed, r.Reason = true, "no restriction excludes this person"
	}
	if r.Kind == loginrules.KindClient {
		r.Scopes, r.Audience = d.Scopes, d.Audience
		for _, dropped := range d.Dropped {
			r.Reason += fmt.Sprintf("; without %s %s", dropped.Kind, dropped.Target)
		}
		if apis := t.roleAudience(t.clients[r.Name], user, d.Scopes); len(apis) > 0 {
			r.Audience = slices.Concat(r.Audience, apis)
			r.Reason += "; roles add the audience " + strings.Join(apis, " and ")
		}
	}
}

// roleAudience returns the APIs that a person's roles add to the audience of a login with the given scopes.
func (t *tenant) roleAudience(c *reader.Client, user loginrules.User, scopes []string) []string {
	byAPI := map[string]any{}
	for name, roles := range user.Claims {
		rest, hasPrefix := strings.CutPrefix(name, "resource_access.")
		api, hasSuffix := strings.CutSuffix(rest, ".roles")
		covers := func(claim string) bool { return strings.HasPrefix(name+".", claim+".") }
		inToken := slices.ContainsFunc(scopes, func(scope string) bool { return slices.ContainsFunc(t.claims[scope], covers) })
		if hasPrefix && hasSuffix && inToken && loginrules.LogsInPeople(c.GrantTypes) {
			byAPI[api] = map[string]any{"roles": roles}
		}
	}
	token := loginrules.HideRoles(c, scopes, map[string]any{"resource_access": byAPI})
	apis := loginrules.Without(loginrules.RoleAudience(&t.Tenant, c, token), c.Audience)
	return loginrules.Decide(t.Login, user, loginrules.Request{Audience: apis, Resources: t.Resources}).Audience
}

func (t *tenant) show(e *cli.Env, user loginrules.User, index uint64) error {
	list := cli.Listing{Kind: "access_list", Index: index}
	table := output.Table{Titles: []string{"KIND", "NAME", "WHO"}}
	if len(user.Claims) > 0 {
		table.Titles = []string{"KIND", "NAME", "ALLOWED", "REASON"}
	}
	var names []string // with --claim, only what the person may use
	for _, r := range t.rows {
		if r.Kind == loginrules.KindClient && t.closedBecause(r) == "" {
			r.Exchange, _ = t.reach(t.clients[r.Name], nil)
		}
		r.Who = t.who(r)
		cells := []string{string(r.Kind), r.Name, r.Who + r.Exchange.String()}
		if len(user.Claims) > 0 {
			t.decide(&r, user)
			cells = []string{string(r.Kind), r.Name, map[bool]string{true: "yes", false: "no"}[*r.Allowed], r.Reason + r.Exchange.String()}
		}
		item, err := output.JSON(r)
		if err != nil {
			return err
		}
		list.Items, table.Rows = append(list.Items, item), append(table.Rows, cells)
		if r.Allowed == nil || *r.Allowed {
			names = append(names, string(r.Kind)+"/"+r.Name)
		}
	}
	return e.List(list, "access for people", func() []string { return names }, func() output.Table { return table })
}
