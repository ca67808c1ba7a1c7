//go:build integration

package manifests

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
)

// Dropping an API advises removing its restriction. An undo must not bring the API back open after that.
func TestUndoStopsAtAnAPIWithoutItsRestriction(t *testing.T) {
	t.Parallel()
	cluster := live.Found(t, 1)
	server := cluster.Servers(0)
	const login = `login={"upstream":"corp","allow":[{"groups":"eng"}],"restrict":[{"resource":"urn:api:pay","allow":[{"groups":"admins"}]}]}`

	for _, tt := range []struct {
		slug             string
		add, drop        string // commands, without the tenant
		keepsRestriction bool
		refused          string // the object that needs --accept
	}{
		{
			slug:    "audience",
			add:     "client update web --add audience=urn:api:pay -t",
			drop:    "client update web --remove audience=urn:api:pay -t",
			refused: "client/audience/web",
		},
		{
			slug:    "deletion",
			add:     "client update web --add audience=urn:api:pay -t",
			drop:    "client delete web --yes -t",
			refused: "client/deletion/web",
		},
		{
			slug:    "resource",
			add:     `tenant update --set resources=[{"uri":"urn:api:pay"}]`,
			drop:    "tenant update --set resources=[]",
			refused: "tenant/resource",
		},
		{
			slug:             "restricted",
			add:              "client update web --add audience=urn:api:pay -t",
			drop:             "client update web --remove audience=urn:api:pay -t",
			keepsRestriction: true,
		},
	} {
		t.Run(tt.slug, func(t *testing.T) {
			c := cluster.As(t)
			run := func(command string) *live.Result {
				return c.Must(server, append(strings.Fields(command), tt.slug, "-o", "json")...)
			}
			run("tenant create --issuer https://" + tt.slug + ".example")
			run("client create web --redirect-uri https://web.example/cb -t")
			run(tt.add)
			run("tenant update --set " + login)
			dropped := live.Decode[struct{ Revision int }](t, run(tt.drop))
			undo := []string{"undo", strconv.Itoa(dropped.Revision), "--yes"}
			if tt.keepsRestriction {
				run("tenant update --set login.max_session=8h")
				c.Must(server, undo...)
				return
			}

			run("tenant update --set login.restrict=[]")
			r := c.Cpctl(server, nil, undo...)
			require.Equal(t, 8, r.Exit, r.Stderr)
			require.Contains(t, r.Stderr, tt.refused+": comes back without the restriction of resource urn:api:pay")
			c.Must(server, append(undo, "--accept", tt.refused)...)
		})
	}
}

// Reverting the revision that added login removes all of it, so a rule that was added later is a conflict.
func TestUndoOfANewLoginKeepsLaterRules(t *testing.T) {
	t.Parallel()
	cluster := live.Found(t, 1)
	server := cluster.Servers(0)
	const (
		create = `login={"upstream":"corp","allow":[{"groups":"eng"}]}`
		deny   = `login.deny=[{"sub":"corp|7f3a9c"}]`
	)

	for _, tt := range []struct {
		slug     string
		changes  []string // the second to last is undone
		exit     int
		hasLogin bool
		denied   int
	}{
		{slug: "later-rule", changes: []string{create, deny}, exit: 5, hasLogin: true, denied: 1},
		{slug: "later-name", changes: []string{create, "display_name=Acme"}},
		{slug: "older-login", changes: []string{create, "login.max_session=8h", deny}, hasLogin: true, denied: 1},
	} {
		t.Run(tt.slug, func(t *testing.T) {
			c := cluster.As(t)
			c.Must(server, "tenant", "create", tt.slug, "--issuer", "https://"+tt.slug+".example")
			var revisions []int
			for _, change := range tt.changes {
				updated := c.Must(server, "tenant", "update", tt.slug, "--set", change, "-o", "json")
				revisions = append(revisions, live.Decode[struct{ Revision int }](t, updated).Revision)
			}

			r := c.Cpctl(server, nil, "undo", strconv.Itoa(revisions[len(revisions)-2]), "--yes")
			require.Equal(t, tt.exit, r.Exit, r.Stderr)
			if tt.exit != 0 {
				require.Contains(t, r.Stderr, "login.deny of tenant/"+tt.slug+" was later changed")
			}
			login := live.Decode[struct{ Login *struct{ Deny []any } }](t, c.Must(server, "tenant", "get", tt.slug, "-o", "json")).Login
			require.Equal(t, tt.hasLogin, login != nil, "the tenant has a login")
			if tt.hasLogin {
				require.Len(t, login.Deny, tt.denied)
			}
		})
	}
}
