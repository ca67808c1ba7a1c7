package cmd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestCompletion(t *testing.T) {
	for _, tt := range []struct{ name, args, want string }{
		{"verbs", "tenant ge", "get"},
		{"tenants", "tenant get ", "acme globex"},
		{"tenants with a prefix", "tenant get g", "globex"},
		{"not those given already", "tenant get acme ", "globex"},
		{"clients of the tenant", "client get -t acme ", "batch web"},
		{"clients of no tenant", "client get ", ""},
		{"clients of the tenant in the name", "client get acme/w", "acme/web"},
		{"by another name of the verb", "client rm -t acme w", "web"},
		{"the flag -t", "client get -t a", "acme"},
		{"scopes of a client", "client update web -t acme --scope o", "orders:read"},
		{"formats", "tenant list -o j", "json"},
		{"algorithms", "key rotate --alg ES", "ES256 ES384 ES512"},
		{"keys", "key revoke -t acme k", "k1 k0"},
		{"members", "cluster remove ", "n1 n3"},
		{"shells", "completion ", "bash zsh fish powershell"},
		{"help", "help clu", "cluster"},
		{"fields", "client update web --set req",
			"require_pkce= request_object_signing_alg= request_object_encryption_alg= request_object_encryption_enc= require_auth_time= request_uris= require_signed_request_object= require_pushed_authorization_requests="},
		{"fields of an object", "tenant update acme --set quo", "quotas."},
		{"fields below it", "tenant update acme --set quotas.",
			"quotas.max_clients= quotas.max_scopes= quotas.max_registered_clients="},
		{"allowed values", "client create web --set token_endpoint_auth_method=client",
			"token_endpoint_auth_method=client_secret_basic token_endpoint_auth_method=client_secret_post"},
		{"true or false", "client create web --set require_pkce=", "require_pkce=true require_pkce=false"},
		{"lists alone to add to", "scope update orders:read --add ", "claims= depends_on="},
		{"lists below an object", "tenant update acme --remove oauth", "oauth_policy."},
		{"values of a list", "client update web --add grant_types=ref", "grant_types=refresh_token"},
		{"kinds", "explain cl", "client"},
		{"fields of a kind", "explain client.redirect", "client.redirect_uris"},
		{"kinds of objects", "history ", "client/ keyset/ scope/ tenant/"},
		{"bare names of objects", "history -t acme w", "web"},
		{"tenants in an object name", "history client/a", "client/acme/"},
		{"tenants as objects", "history tenant/", "tenant/acme tenant/globex"},
		{"full names of objects", "audit scope/acme/o", "scope/acme/orders:read"},
		{"audit types", "audit --type apply,client.s", "apply,client.secret.rotate apply,client.secret.revoke"},
		{"the client of a secret", "client secret revoke -t acme b", "batch"},
		{"secret IDs", "client secret revoke acme/batch ", "s1"},
		{"one secret only", "client secret revoke acme/batch s1 ", ""},
		{"one client only", "client secret list -t acme web ", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := clitest.NewWorld()
			w.StatusAnswer = clitest.ThreeNodes
			r := w.Run(append([]string{"__complete"}, clitest.Words(tt.args)...)...)
			var got []string
			for line := range strings.Lines(r.Out) {
				if word, _, _ := strings.Cut(strings.TrimSpace(line), "\t"); word != "" && word[0] != ':' {
					got = append(got, word)
				}
			}
			if strings.Join(got, " ") != tt.want || r.Code != 0 {
				t.Errorf("exit %d: %q, want %q\n%s", r.Code, got, tt.want, r.Err)
			}
		})
	}
}

func TestCompletionOffersFilesOnlyWhereOneIsWanted(t *testing.T) {
	for args, wantFiles := range map[string]bool{
		"apply -f ": true, "node --backup-dir ": true, "tenant list --config ": true, "restore ": true, "snapshot copy ": true,
		"token create --ttl ": false, "node --log-level ": false, "audit --since ": false, "tenant list --timeout ": false, "tenant create ": false,
	} {
		r := clitest.NewWorld().Run(append([]string{"__complete"}, clitest.Words(args)...)...)
		assert.Equal(t, wantFiles, strings.HasSuffix(r.Out, ":0\n"), "whether the shell offers files after %q:\n%s", args, r.Out)
	}
}

// If the cluster is unavailable, completion returns quickly with no candidates and no
// error.
func TestCompletionFailsSilentlyAndQuickly(t *testing.T) {
	w := clitest.NewWorld()
	w.Fail = store.Errorf(store.CodeUnavailable, "no leader")
	r := w.Run("__complete", "tenant", "get", "")
	assert.Equal(t, 0, r.Code)
	assert.Regexp(t, `^:4\n`, r.Out)
	assert.NotContains(t, r.Err, "leader")
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		out := completeWithDelay(clitest.NewWorld(), time.Hour)
		if took := time.Since(start); !strings.HasPrefix(out, ":4\n") || took > time.Second {
			t.Errorf("%q after %v", out, took)
		}
	})
}

func TestCompletionWaitsForADistantServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if out := completeWithDelay(prodWorld(t), 3*300*time.Millisecond); !strings.HasPrefix(out, "acme\n") {
			t.Errorf("got %q after three round trips", out)
		}
	})
}

// completeWithDelay returns the completions of a tenant from a cluster that responds after delay.
func completeWithDelay(w *clitest.World, delay time.Duration) string {
	return w.With(func(e *cli.Env) {
		e.Dial = func(rpc.Options) cli.Cluster { return delayed{w.Fake, delay} }
	}, "__complete", "tenant", "get", "").Out
}

type delayed struct {
	cli.Cluster
	delay time.Duration
}

func (d delayed) List(ctx context.Context, req cluster.ListRequest) (*cluster.ListAnswer, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(d.delay):
		return d.Cluster.List(ctx, req)
	}
}

func TestCompletionScripts(t *testing.T) {
	for _, shell := range shells {
		w := clitest.NewWorld()
		r := w.Run("completion", shell)
		assert.Equal(t, 0, r.Code, shell)
		assert.Contains(t, r.Out, "cpctl", shell)
		assert.Empty(t, r.Err, shell)
	}
}

func TestCompletionDescribesFlagsWithoutBackticks(t *testing.T) {
	got := clitest.NewWorld().Run("__complete", "key", "rotate", "--").Out
	if !strings.Contains(got, "WHEN to use color") || strings.Contains(got, "`") {
		t.Errorf("got %q, want descriptions without backticks", got)
	}
}
