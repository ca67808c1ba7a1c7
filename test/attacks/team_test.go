//go:build integration

package attacks

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/trustlogin"
)

// forEachLogin runs a test with a team that has logged in with a trust, and with one that has used a token.
func forEachLogin(t *testing.T, test func(t *testing.T, withToken bool)) {
	t.Parallel()
	for name, withToken := range map[string]bool{"trust": false, "token": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, withToken)
		})
	}
}

// foundTeams starts a cluster in which acme belongs to the owner shop, and globex to pay. It returns a login of the
// team shop, and one of a reader.
func foundTeams(t *testing.T, nodes int, withToken bool) (c *target, team, reader pki.Credentials) {
	c = found(t, nodes)
	for slug, owner := range map[string]string{"acme": "shop", "globex": "pay"} {
		r := c.Cpctl(c.Servers(0), []byte("{kind: tenant, slug: "+slug+"}"), "apply", "-f", "-", "--owner", owner)
		require.Zero(t, r.Exit, r.Stderr)
		c.Must(c.Servers(0), "client", "create", "web", "-t", slug, "--grant-type", "client_credentials", "--request-id", createRequestID(slug))
	}

	admin, signer := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[0].Server()}}), issuer.New(t)
	defer admin.Close()
	if withToken {
		team = trustlogin.WithToken(t, admin, c.at(0), "backend", "shop")
	} else {
		team = trustlogin.New(t, admin, c.at(0), signer, trustlogin.Team("shop", "shop"))
	}
	reader = trustlogin.New(t, admin, c.at(0), signer, mutation.Trust{Name: "plan", Role: "reader"})
	return c, team, reader
}

// TestPermissionCasesCoverEveryRPC keeps the lists of calls complete.
func TestTeamIsAReaderElsewhereInEveryMethod(t *testing.T) { forEachLogin(t, tryEveryMethodAsTeam) }

func tryEveryMethodAsTeam(t *testing.T, withToken bool) {
	c, team, reader := foundTeams(t, 2, withToken)
	before := c.Settled()
	isDenied := func(w *wire, try attempt) bool {
		a, err := w.call(try.method, args(t, try.args, access.Actor{Role: access.Reader, Name: "shop", Owner: "pay"}))
		require.NoError(t, err, try.name)
		return a.wire != "" || (a.Err != nil && a.Err.Code == store.CodeDenied)
	}

	forbidden := slices.Concat(admins(), writes("globex"), writes(store.GlobalOwner)[9:], tenantWrites("globex"))
	if !withToken {
		forbidden = append(forbidden, attempt{"to renew", "Cluster.Renew", cluster.RenewRequest{}})
	}
	for node := range c.Nodes {
		asTeam, asReader := c.dial(t, team, node, live.ProtocolRPC), c.dial(t, reader, node, live.ProtocolRPC)
		for _, try := range forbidden {
			assert.True(t, isDenied(asTeam, try), "at node %d, the team wants %s", node+1, try.name)
		}
		for _, try := range reads("globex") {
			assert.Equal(t, isDenied(asReader, try), isDenied(asTeam, try), "whether node %d denies the team %s", node+1, try.name)
		}
	}
	assert.Equal(t, before.CommitIndex, c.Settled().CommitIndex, "the commit index")

	// In its own tenant, the same calls get past the authorization.
	for node := range c.Nodes {
		asTeam := c.dial(t, team, node, live.ProtocolRPC)
		for _, try := range slices.Concat(reads("acme"), writes("acme")) {
			assert.False(t, isDenied(asTeam, try), "at node %d, the team wants %s in its own tenant", node+1, try.name)
		}
	}
}

func TestTeamIsAReaderInEveryStream(t *testing.T) { forEachLogin(t, tryEveryStreamAsTeam) }

func tryEveryStreamAsTeam(t *testing.T, withToken bool) {
	c, team, reader := foundTeams(t, 1, withToken)
	isDenied := func(who pki.Credentials, op string) bool {
		w := c.dial(t, who, 0, live.ProtocolStream)
		defer w.Close()
		_, err := w.Write(slices.Concat(chunk(marshal(t, map[string]any{"op": op, "timeout_ms": 20000})), chunk(nil)))
		require.NoError(t, err, op)
		reply, err := io.ReadAll(w.r)
		require.NoError(t, err, op)
		return strings.Contains(string(reply), `"code":"denied"`)
	}

	var allowed []string
	for _, op := range slices.Sorted(maps.Keys(server.Streams)) {
		denied := isDenied(team, op)
		assert.Equal(t, isDenied(reader, op), denied, "whether the team is denied the stream %s", op)
		if !denied {
			allowed = append(allowed, op)
		}
	}
	assert.Len(t, allowed, 2, "only for documents and manifests, which test/owners covers; add any other stream there")
}

// teamBodies has a valid body for each route that takes one. SLUG stands for the tenant.
var teamBodies = map[string]string{
	"createTenant": `{"slug": "SLUG-2"}`,
	"updateTenant": `{"display_name": "Other"}`,
	"createClient": `{"grant_types": ["client_credentials"]}`,
	"updateClient": `{"enabled": false}`,
	"rotateSecret": `{}`,
	"checkSecret":  `{"client_secret": "a guess"}`,
	"createScope":  `{"name": "invoices"}`,
	"updateScope":  `{"default": true}`,
	"diff":         `{"kind": "scope", "tenant": "SLUG", "name": "orders"}`,
	"apply":        `{"kind": "scope", "tenant": "SLUG", "name": "orders"}`,
}

func TestTeamIsAReaderElsewhereOnEveryRoute(t *testing.T) { forEachLogin(t, tryEveryRouteAsTeam) }

func tryEveryRouteAsTeam(t *testing.T, withToken bool) {
	c, team, reader := foundTeams(t, 1, withToken)
	text, err := os.ReadFile("../../docs/openapi.json")
	require.NoError(t, err)
	var api struct {
		Paths map[string]map[string]struct {
			OperationID string
			RequestBody any
		}
	}
	require.NoError(t, json.Unmarshal(text, &api))
	require.NotEmpty(t, api.Paths)

	before := c.Settled()
	var inOwnTenant []func()
	for path, operations := range api.Paths {
		for method, op := range operations {
			body, hasBody := teamBodies[op.OperationID]
			require.Equal(t, op.RequestBody != nil, hasBody, "whether teamBodies has %s", op.OperationID)
			status := func(who pki.Credentials, slug, owner string) int {
				url := strings.NewReplacer("{tenant}", slug, "{name}", "web").Replace(path)
				if op.OperationID == "diff" || op.OperationID == "apply" {
					url += "?owner=" + owner
				}
				if method == "delete" && slug == "acme" { // the other routes need the tenant
					url += "?dry_run=true"
				}
				body := strings.ReplaceAll(body, "SLUG", slug)
				conn := c.dial(t, who, 0, "http/1.1")
				defer conn.Close()
				fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: node\r\nContent-Length: %d\r\n\r\n%s", strings.ToUpper(method), url, len(body), body)
				response, err := http.ReadResponse(conn.r, nil)
				require.NoError(t, err, op.OperationID)
				return response.StatusCode
			}

			assert.Equal(t, status(reader, "globex", "pay"), status(team, "globex", "pay"), "the status of %s in another tenant", op.OperationID)
			if op.OperationID == "apply" {
				assert.Equal(t, http.StatusForbidden, status(team, "globex", "shop"), "an apply in another tenant, with the team's owner")
			}
			inOwnTenant = append(inOwnTenant, func() {
				denied := status(team, "acme", "shop") == http.StatusForbidden
				assert.Equal(t, op.OperationID == "createTenant", denied, "whether %s is denied in its own tenant", op.OperationID)
			})
		}
	}
	assert.Equal(t, before.CommitIndex, c.Settled().CommitIndex, "the commit index")
	for _, check := range inOwnTenant {
		check()
	}
}
