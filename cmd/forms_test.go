package cmd

import (
	"context"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// These tests compare the forms of one result. Those that need a real cluster are in test/results.

func TestColumnsAndSortAcceptEveryTitle(t *testing.T) {
	gap := regexp.MustCompile(`  +`)
	lists := []string{"tenant list", "client list -A", "scope list -A", "key list -A", "client secret list -A --revoked", "cert list"}
	for _, list := range lists {
		for _, format := range []string{"table", "wide"} {
			for _, terminal := range []bool{false, true} {
				w := clitest.NewWorld()
				w.Terminal, w.Env["NO_COLOR"] = terminal, "1"
				w.CertInfos = []cluster.CertInfo{{Serial: "01"}}
				args := strings.Fields(list + " -o " + format)
				header, _, _ := strings.Cut(w.Run(args...).Out, "\n")
				require.NotEmpty(t, header, args)

				for _, title := range gap.Split(strings.TrimSpace(header), -1) {
					r := w.Run(append(args, "--columns", title, "--sort", title)...)
					assert.Zero(t, r.Code, "%s with the column %s: %s", args, title, r.Err)
					assert.Regexp(t, `^ *`+title+`\n`, r.Out, args)
				}
			}
		}
	}
}

func TestKeyListTitlesMatchTheirCells(t *testing.T) {
	w := clitest.NewWorld()
	w.Env["NO_COLOR"] = "1"
	args := strings.Fields("key list -t acme --columns kid,verifies")
	w.Run(args...).Want(t, 0, "KID   EXPIRES\nk1    -\nk0    in 1d\n", "")
	w.Terminal = true
	w.Run(args...).Want(t, 0, "KID   VERIFIES\nk1    now\nk0    for 1d\n", "")
	w.Run(append(args, "--no-headers")...).Want(t, 0, "k1   -\nk0   in 1d\n", "")
}

func TestSecretListOfOneClientNamesTheClient(t *testing.T) {
	run := func(flags string) clitest.Result {
		return clitest.NewWorld().Run(strings.Fields("client secret list batch -t acme " + flags)...)
	}
	run("--columns tenant,client,id --no-headers").Want(t, 0, "acme   batch   s1\n", "")
	run("-o name").Want(t, 0, "s1\n", "")
}

func TestPastExpirySaysAgoOnlyOnATerminal(t *testing.T) {
	past := store.TimeOf(clitest.Now.AddDate(0, 0, -3))
	for _, list := range []string{"token", "cert"} {
		for _, terminal := range []bool{false, true} {
			w := clitest.NewWorld()
			w.Terminal = terminal
			w.Listed, w.CertInfos = []cluster.Token{{ID: "01", ExpiresAt: past}}, []cluster.CertInfo{{Serial: "01", NotAfter: past}}
			out := w.Run(list, "list").Out
			assert.Contains(t, out, "3d", list)
			assert.Equal(t, terminal, strings.Contains(out, "3d ago"), "%s list with terminal = %t:\n%s", list, terminal, out)
		}
	}
}

func TestClusterStatusExplainsAReasonOnceInEveryTable(t *testing.T) {
	const help = "its backups or their uploads are failing"
	w := clitest.NewWorld()
	w.StatusAnswer = &cluster.Status{Leader: "n1", Nodes: []cluster.NodeStatus{{Name: "n1", Role: "leader", State: "alive", Reason: "backup"}}}

	piped := w.Run("cluster", "status")
	assert.Regexp(t, ` backup\n$`, piped.Out)
	assert.Equal(t, "node n1: "+help+"; check its log\n", piped.Err)
	assert.Empty(t, w.Run("cluster", "status", "-q").Err)

	w.Terminal = true
	for _, format := range []string{"table", "wide"} {
		r := w.Run("cluster", "status", "-o", format)
		assert.Equal(t, 1, strings.Count(r.Out+r.Err, help), "-o %s:\n%s%s", format, r.Out, r.Err)
	}
}

func TestDryRunIsNotedOnceIfOnlyNamesArePrinted(t *testing.T) {
	const note = "dry run: nothing was changed\n"
	for _, line := range []string{"client delete web batch -t acme --yes", "key rotate -t acme", "apply -f -"} {
		w := clitest.NewWorld()
		w.Stdin = `{"kind":"tenant","slug":"acme"}`
		applied := w.Run(strings.Fields(line + " -o name")...)
		assert.NotContains(t, applied.Err, note, line)
		w.Run(strings.Fields(line+" -o name --dry-run")...).Want(t, 0, applied.Out, applied.Err+note)
		w.Run(strings.Fields(line+" -o name --dry-run -q")...).Want(t, 0, applied.Out, "")
	}
}

// A document is valid input, so a job may generate a manifest with a dry run.
func TestDryRunAddsNoFieldToADocument(t *testing.T) {
	for _, line := range []string{"tenant create acme", "client create web -t acme --public", "scope create orders:read -t acme"} {
		w := clitest.NewWorld()
		applied := w.Run(strings.Fields(line + " -o json")...)
		require.Zero(t, applied.Code, applied.Err)
		assert.Equal(t, applied.Out, w.Run(strings.Fields(line+" -o json --dry-run")...).Out, line)
	}
}

func TestScopeDeleteDetachesEvenIfItCannotListTheUsers(t *testing.T) {
	w := clitest.NewWorld()
	w.Fail = store.Errorf(store.CodeUnavailable, "too slow")
	w.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{Outcome: mutation.Deleted, Name: "scope/acme/a", Published: true}, nil
	}
	w.Run(strings.Fields("scope delete a -t acme --mode detach --yes")...).
		Want(t, 0, "scope/acme/a deleted\n", "scope/acme/a was removed from all objects that use it, which could not be listed\n")
}

// stateCounter counts the reads of whole tenants.
type stateCounter struct {
	Cluster
	reads map[string]int // by slug
}

func (c stateCounter) State(ctx context.Context, req cluster.StateRequest) (*cluster.StateAnswer, error) {
	for _, slug := range req.Tenants {
		c.reads[slug]++
	}
	return c.Cluster.State(ctx, req)
}

func TestScopeDeleteReadsEachTenantOnce(t *testing.T) {
	for name, failure := range map[string]error{"readable": nil, "unreadable": store.Errorf(store.CodeUnavailable, "too slow")} {
		w := clitest.NewWorld()
		w.Fail = failure
		w.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
			return &mutation.Answer{Outcome: mutation.Deleted, Published: true}, nil
		}
		reads := map[string]int{}
		count := func(e *Env) {
			dial := e.Dial
			e.Dial = func(o rpc.Options) Cluster { return stateCounter{dial(o), reads} }
		}

		const line = "scope delete scope/acme/a scope/globex/a scope/acme/b --mode detach --yes"
		r := w.With(count, strings.Fields(line+" -q")...)
		require.Zero(t, r.Code, r.Err)
		assert.Empty(t, reads, "%s, with -q", name)

		r = w.With(count, strings.Fields(line)...)
		require.Zero(t, r.Code, r.Err)
		assert.Equal(t, map[string]int{"acme": 1, "globex": 1}, reads, name)
	}
}

func TestSnapshotCopyPrintsAResultOnlyOnRequest(t *testing.T) {
	t.Chdir(t.TempDir())
	archive := clitest.EmptyArchive(t)
	require.NoError(t, os.Mkdir("backups", 0o700))
	require.NoError(t, os.WriteFile("backups/a.tgz", archive, 0o600))
	run := func(args string) string {
		r := clitest.NewWorld().Run(strings.Fields("snapshot copy backups " + args)...)
		require.Zero(t, r.Code, r.Err)
		return r.Out
	}

	assert.Empty(t, run("b.tgz"))
	assert.Equal(t, "c.tgz\n", run("c.tgz -o name"))
	assert.Equal(t, string(archive), run("- -o json"))
	assert.Empty(t, run(os.DevNull+" -o json"), "a stream may lead to stdout")
	type result struct{ Kind, File, Source string }
	var got result
	require.NoError(t, json.Unmarshal([]byte(run("d.tgz -o json")), &got))
	assert.Equal(t, result{Kind: "snapshot_info", File: "d.tgz", Source: "backups/a.tgz"}, got)
}

func TestYesFlagIsExplainedWhereItDoesNotExist(t *testing.T) {
	for line, want := range map[string]string{
		"key rotate -t acme --yes": "never asks for confirmation",
		"key rotate -t acme -y":    "never asks for confirmation",
		"tenant edit acme --yes":   "always asks for confirmation",
		"client --yes":             "only commands that ask",
		"--yes client delete web":  `put --yes after "client delete"`,
	} {
		r := clitest.NewWorld().Run(strings.Fields(line)...)
		assert.Equal(t, 2, r.Code, line)
		assert.Contains(t, r.Err, want, line)
		assert.NotContains(t, r.Err, "--key", line)
	}
}
