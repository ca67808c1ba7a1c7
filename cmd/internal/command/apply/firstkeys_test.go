//go:build linux || darwin

package apply_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// keyless is a client of a real node to which one tenant seems to have no keys. It fails after a few polls.
type keyless struct {
	*rpc.Client
	slug  string
	polls *int
}

func (c keyless) State(ctx context.Context, req cluster.StateRequest) (*cluster.StateAnswer, error) {
	answer, err := c.Client.State(ctx, req)
	if err != nil || !slices.Contains(req.Tenants, c.slug) {
		return answer, err
	}
	if *c.polls++; *c.polls > 3 {
		return nil, store.Errorf(store.CodeUnavailable, "the node has stopped")
	}
	answer.Items = slices.DeleteFunc(answer.Items, func(item cluster.StateItem) bool {
		ref := output.RefOfStored(item.Document)
		return ref.Kind == kinds.Keyset && ref.Tenant == c.slug
	})
	return answer, nil
}

func (j jobs) runWithoutKeysOf(slug, line string) clitest.Result {
	var polls int
	dial := func(o rpc.Options) cli.Cluster { return keyless{rpc.NewClient(o), slug, &polls} }
	return j.With(func(e *cli.Env) { e.Dial = dial }, strings.Fields(line)...)
}

// automaticTenants returns more tenants with automatic keys than one request can check. The last one is t59.
func automaticTenants() string {
	var text strings.Builder
	for i := range 60 {
		fmt.Fprintf(&text, "- {kind: tenant, slug: t%02d, key_policy: {auto_rotate: true, alg: ES256}}\n", i)
	}
	return text.String()
}

func TestWaitFailsUntilNewTenantsHaveKeys(t *testing.T) {
	j := newJobs(t)
	j.write("all.yaml", automaticTenants())
	const create = "tenant create t60 --set key_policy.auto_rotate=true --set key_policy.alg=ES256 --if-not-exists"
	for _, tt := range []struct{ name, slug, line string }{
		{"apply", "t59", "apply -f all.yaml --wait"},
		{"repeated apply", "t59", "apply -f all.yaml --wait-all"},
		{"repeated apply with a preview", "t59", "apply -f all.yaml --secrets-exec false --wait"},
		{"create", "t60", create + " --wait"},
		{"repeated create", "t60", create + " --wait-all"},
	} {
		r := j.runWithoutKeysOf(tt.slug, tt.line)
		assert.Equal(t, 10, r.Code, "%s: %s", tt.name, r.Err)
		assert.Contains(t, r.Err, "the first signing keys of", tt.name)
	}
	assert.Zero(t, j.runWithoutKeysOf("t59", "apply -f all.yaml").Code, "without --wait")

	j.must("apply -f all.yaml --wait")
	j.must("key check -t t59")
}

func TestApplyNamesAKeylessTenantAmongMany(t *testing.T) {
	j := newJobs(t)
	j.write("all.yaml", automaticTenants()+"- {kind: tenant, slug: zeta}")
	r := j.run("apply -f all.yaml", nil)
	require.Zero(t, r.Code, r.Err)
	assert.Contains(t, r.Err, "cpctl key rotate -t zeta")
}
