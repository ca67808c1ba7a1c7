//go:build linux || darwin

package apply_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
)

const (
	ordersScope = "{kind: scope, tenant: acme, name: orders}\n"
	emailScope  = "{kind: scope, tenant: acme, name: email, consent: implicit}\n"
	webClient   = "{kind: client, tenant: acme, client_id: web, token_endpoint_auth_method: none, redirect_uris: [https://web.example/cb]}\n"
)

// overtaken is a client of a real node. It calls another job just before it sends a change.
type overtaken struct {
	*rpc.Client
	otherJob func()
}

func (c overtaken) Apply(ctx context.Context, wanted []plan.Wanted, args cluster.ApplyRequest) (*cluster.Applied, error) {
	if !args.DryRun && c.otherJob != nil {
		c.otherJob()
	}
	return c.Client.Apply(ctx, wanted, args)
}

// jobs runs command lines in an empty directory, against a new node with the tenants acme and globex.
type jobs struct {
	t *testing.T
	*clitest.World
}

func newJobs(t *testing.T) jobs {
	_, dataDir := embeddedtest.Start(t)
	t.Chdir(t.TempDir())
	j := jobs{t, clitest.NewWorld().At(t)}
	j.Env["CPCTL_DATA_DIR"] = dataDir
	j.must("tenant create acme globex")
	return j
}

func (j jobs) run(line string, otherJob func()) clitest.Result {
	return j.runWords(strings.Fields(line), otherJob)
}

func (j jobs) runWords(args []string, otherJob func()) clitest.Result {
	dial := func(o rpc.Options) cli.Cluster { return overtaken{rpc.NewClient(o), otherJob} }
	return j.With(func(e *cli.Env) { e.Dial = dial }, args...)
}

func (j jobs) must(line string) {
	j.t.Helper()
	r := j.run(line, nil)
	require.Zero(j.t, r.Code, "%s: %s", line, r.Err)
}

// write writes a file, and creates its directory.
func (j jobs) write(path, content string) {
	j.t.Helper()
	require.NoError(j.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(j.t, os.WriteFile(path, []byte(content), 0o600))
}

func (j jobs) read(path string) string {
	j.t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(j.t, err)
	return string(b)
}
