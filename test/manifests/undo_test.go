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
