//go:build linux

package cmd

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/rpc"
)

func TestUpdateRefusesASecretThatItWouldIgnore(t *testing.T) {
	c := startCluster(t)
	t.Chdir(t.TempDir())
	const manifest = "{kind: client, tenant: acme, client_id: batch, grant_types: [client_credentials], client_secret: {file: secret}}"
	writeFiles(t, map[string]string{"batch.yaml": manifest, "secret": "the-first-chosen-secret"})
	c.must(t, "client create -f batch.yaml", "client update -f batch.yaml --label unchanged=secret")

	writeFiles(t, map[string]string{"secret": "the-second-chosen-secret"})
	r := c.run("client update -f batch.yaml --label changed=secret")
	assert.Equal(t, 2, r.Code, r.Err)
	assert.Contains(t, r.Err, "cpctl client secret rotate batch -t acme --secret-file")
	assert.Empty(t, c.must(t, "client list -t acme -l changed=secret -o name"))
}

func TestStrictDiffCountsATenantThatHasLeftTheManifests(t *testing.T) {
	c := startCluster(t)
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{
		"stays.yaml":  "{kind: tenant, slug: stays}",
		"leaves.yaml": "{kind: tenant, slug: leaves}",
		"other.yaml":  "{kind: tenant, slug: other}",
	})
	c.must(t, "apply -f stays.yaml -f leaves.yaml", "apply -f other.yaml --owner other")
	const diff = "diff -f stays.yaml --exit-code "

	r := c.run(diff + "--prune --strict")
	assert.Equal(t, 20, r.Code, r.Err)
	assert.Contains(t, r.Err, "no longer in the manifests: tenant/leaves;")

	c.must(t, diff+"--prune", diff+"--strict", diff+"--prune --strict -t stays")
	c.must(t, "tenant disable leaves", diff+"--prune --strict")
}

func TestReviewOfAnActorCoversAllRecords(t *testing.T) {
	c := startCluster(t)
	actor := "unix/" + strconv.Itoa(os.Getuid())
	nextWeek := func(e *cli.Env) {
		e.Now = func() time.Time { return time.Now().AddDate(0, 0, 7) }
		e.Dial = func(o rpc.Options) cli.Cluster { return rpc.NewClient(o) }
	}
	for _, command := range []string{"audit", "history"} {
		assert.Contains(t, c.With(nextWeek, command, "--by", actor).Out, "tenant/acme", command)
		assert.NotContains(t, c.With(nextWeek, command, "--by", actor, "--since", "1d").Out, "tenant/acme", command)
		assert.NotContains(t, c.With(nextWeek, command).Out, "tenant/acme", command)
	}
}
