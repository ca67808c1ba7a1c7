package reader_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestTenantLoginIsCompleteAndListsUnknownFields(t *testing.T) {
	w := newWorld(t)
	w.fatal(w.tx.Load(store.TenantPath("acme"), []byte(`{"format_version": "1.0", "kind": "tenant", "slug": "acme",
		"login": {"guarded_upstream": "corp", "requires": ["restrict"], "restrict": [{"scope": "a", "allow": [], "hours": "9-17"}]},
		"session_revocations": [{"id": "r1", "claims": {"sub": "u1"}}]}`)))
	w.start("")
	tenant, err := w.reader().Tenant("acme")
	w.fatal(err)
	l := tenant.Login
	got := fmt.Sprintf("%s %v %v", l.Upstream, l.Requires, l.Revocations)
	assert.Equal(t, "corp [restrict restrict.hours] [{r1 map[sub:u1]}]", got)
}

func TestEffectiveScopesFollowRegistrationScopes(t *testing.T) {
	tenant := &reader.Tenant{RegistrationScopes: []string{"read", "new"}}
	for name, c := range map[string]struct {
		client reader.Client
		want   string
	}{
		"registered":   {reader.Client{Registered: true, Secrets: []reader.Secret{{ID: "s1"}}, LockedFields: []string{"client_name"}}, "[read]"},
		"created":      {reader.Client{}, "[admin read]"},
		"locked":       {reader.Client{Registered: true, LockedFields: []string{"scopes"}}, "[admin read]"},
		"default":      {reader.Client{Registered: true, DefaultScopes: []string{"admin"}}, "[admin read]"},
		"applied":      {reader.Client{Registered: true, Applied: []byte(`{"owner": "git"}`)}, "[admin read]"},
		"first-party":  {reader.Client{Registered: true, FirstParty: true}, "[admin read]"},
		"a new secret": {reader.Client{Registered: true, Secrets: []reader.Secret{{ID: "s2"}}}, "[admin read]"},
	} {
		c.client.Scopes = []string{"admin", "read"}
		if got := fmt.Sprint(c.client.EffectiveScopes(tenant)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLoginScopesAddRegistrationScopesUnlessAnOperatorDecides(t *testing.T) {
	tenant := &reader.Tenant{RegistrationScopes: []string{"read", "new", "deleted"}}
	for name, c := range map[string]struct {
		change func(*reader.Client)
		want   string
	}{
		"registered":    {func(*reader.Client) {}, "[read new]"},
		"labeled":       {func(c *reader.Client) { c.LockedFields, c.UpdatedBy = []string{"labels"}, "unix/0" }, "[read new]"},
		"below level 4": {func(c *reader.Client) { c.UpdatedBy = "unix/0" }, "[read]"},
		"confidential":  {func(c *reader.Client) { c.TokenEndpointAuthMethod, c.UpdatedBy = "client_secret_basic", "unix/0" }, "[read]"},
		"created":       {func(c *reader.Client) { c.Registered = false }, "[admin read]"},
		"locked":        {func(c *reader.Client) { c.LockedFields = []string{"scopes"} }, "[admin read]"},
		"taken over":    {func(c *reader.Client) { c.FirstParty = true }, "[admin read]"},
	} {
		client := &reader.Client{Registered: true, TokenEndpointAuthMethod: "none", UpdatedBy: "registrar/anyone", Scopes: []string{"admin", "read"}}
		c.change(client)
		if got := fmt.Sprint(client.LoginScopes(tenant, func(s string) bool { return s != "deleted" })); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLoginSubject(t *testing.T) {
	for want, prefix := range map[string]*string{"corp|ana": nil, "ana": new(""), "x:ana": new("x:")} {
		if got := (&reader.Login{Upstream: "corp", SubjectPrefix: prefix}).Subject("ana"); got != want {
			t.Errorf("Subject = %q, want %q", got, want)
		}
	}
}
