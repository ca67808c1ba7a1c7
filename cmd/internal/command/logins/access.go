package logins

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/loginreview"
	"github.com/cpctl/cpctl/internal/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewAccess returns the command "cpctl tenant access". resolve turns its argument into a tenant.
func NewAccess(env *cli.Env, resolve func(*cli.Env, string) (store.Ref, error)) *cobra.Command {
	cmd := &cobra.Command{
		Use: "access SLUG", Short: "Show who may use each client, scope and resource",
		Long: `Show which people may log in to a tenant through cpctl-provider, and who of them may use each
client, scope and resource. Services are not affected by these rules.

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
			objects, info, err := reading.ReadState(ctx, s, []string{ref.Tenant}, read.ReadOptions, kinds.Tenant, kinds.Client, kinds.Scope)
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
				user.Claims["sub"] = strings.TrimPrefix(sub, t.Login.Upstream+"|") // as it appears in tokens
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
	rows      []row
}

// row is one item of the output: the login itself, a client, a scope or a resource.
type row struct {
	Kind loginrules.Kind `json:"kind"`
	Name string          `json:"name"`
	Who  string          `json:"who"`

	// The remaining fields are set only with --claim. For a client, Scopes and Audience are what the person
	// gets if the client requests all its scopes and names no resource.
	Allowed  *bool    `json:"allowed,omitempty"`
	Reason   string   `json:"reason,omitempty"`
	Scopes   []string `json:"scopes,omitempty"`
	Audience []string `json:"audience,omitempty"`
}

// decodeTenant decodes a tenant, its clients and its scopes, and lists the rows of the output.
func decodeTenant(objects []reading.Object) (*tenant, error) {
	t := &tenant{clients: map[string]*reader.Client{}, dependsOn: map[string][]string{}}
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
			t.dependsOn[o.Ref.Name] = scope.DependsOn
			add(loginrules.KindScope, o.Ref.Name)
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
	for _, r := range t.Login.Restrict {
		add(loginrules.Target(r))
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

// closedBecause returns why no person can use a target, whatever the rules say, or "".
func (t *tenant) closedBecause(r row) string {
	c := t.clients[r.Name]
	switch {
	case t.State != store.TenantActive:
		return "the tenant is suspended"
	case r.Kind != loginrules.KindClient || c == nil:
		return ""
	case !c.Enabled:
		return "the client is disabled"
	case !loginrules.LogsInPeople(c.GrantTypes):
		return "the client is a service"
	case len(c.IdentityProviders) > 0 && !slices.Contains(c.IdentityProviders, t.Login.Upstream):
		return "the client's identity_providers exclude " + t.Login.Upstream
	}
	return ""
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
	case r.Kind == loginrules.KindClient && c != nil:
		isOpen := func(resource string) bool { return t.restrictions(loginrules.KindResource, resource) == nil }
		coversID := func(r reader.Restriction) bool { return loginrules.Applies(r, loginrules.KindResource, c.ClientID) }
		if len(c.Audience) > 0 && !slices.ContainsFunc(c.Audience, isOpen) {
			conditions = append(conditions, "only those who may use resource "+strings.Join(c.Audience, " or "))
		} else if len(c.Audience) == 0 && slices.ContainsFunc(t.Login.Restrict, coversID) {
			conditions = append(conditions, "only those who may use resource "+c.ClientID)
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
	r.Allowed = new(bool)
	if r.Reason = t.closedBecause(*r); r.Reason != "" {
		return
	}
	request := loginrules.Request{DependsOn: t.dependencies, Resources: t.Resources}
	switch r.Kind {
	case loginrules.KindClient:
		request.Client = r.Name
		if c := t.clients[r.Name]; c != nil {
			request.Scopes, request.Audience = c.EffectiveScopes(&t.Tenant), c.Audience
		} else if strings.Contains(r.Name, "://") {
			request.Scopes = t.RegistrationScopes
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
	}
}

func (t *tenant) show(e *cli.Env, user loginrules.User, index uint64) error {
	list := cli.Listing{Kind: "access_list", Index: index}
	table := output.Table{Titles: []string{"KIND", "NAME", "WHO"}}
	if len(user.Claims) > 0 {
		table.Titles = []string{"KIND", "NAME", "ALLOWED", "REASON"}
	}
	var names []string // with --claim, only what the person may use
	for _, r := range t.rows {
		r.Who = t.who(r)
		cells := []string{string(r.Kind), r.Name, r.Who}
		if len(user.Claims) > 0 {
			t.decide(&r, user)
			cells = []string{string(r.Kind), r.Name, map[bool]string{true: "yes", false: "no"}[*r.Allowed], r.Reason}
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
