//go:build integration

package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
)

// A usage report travels from an authorization server through its mirror to
// both members, and survives their restarts.
func TestUsageReachesEveryMemberAndSurvivesRestarts(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 2, "--heartbeat-timeout", "2s")
	w, first, second := populate(t, c), c.Nodes[0], c.Nodes[1]
	w.run("client create batch -t acme --grant-type client_credentials")
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	usedAt := func(n *live.Node) bool {
		list := live.Decode[struct {
			Items []struct {
				Use *time.Time `json:"last_reported_use"`
			}
		}](t, w.Must(n.Server(), "client", "secret", "list", "batch", "-t", "acme", "--stale", "-o", "json"))
		return list.Items[0].Use != nil
	}
	if usedAt(first) {
		t.Fatal("the secret has a use before any report")
	}

	files, err := reader.Open(m.Dir)
	check(t, err)
	client, err := files.Client("acme", "batch")
	check(t, err)
	reporter := reader.NewReporter(files)
	reporter.Used(client, &client.Secrets[0])
	check(t, reporter.Flush())
	until(t, "the mirror's member has the use", func() bool { return usedAt(first) })

	// Restart the second member, because it fetches usage data soon after startup. Otherwise the
	// test would wait for a minute.
	second.Stop()
	second.Start()
	ready := func(n *live.Node) {
		until(t, "the node responds", func() bool { return w.Cpctl(n.Server(), nil, "tenant", "get", "acme", "--stale").Exit == 0 })
	}
	ready(second)
	until(t, "the other member has the use", func() bool { return usedAt(second) })

	first.Stop()
	second.Stop()
	second.Start()
	ready(second)
	if !usedAt(second) {
		t.Error("the use is lost after a restart")
	}

	// Without raft/committed, a node starts with a state that does not have the client yet.
	second.Stop()
	for _, n := range c.Nodes {
		check(t, os.Remove(filepath.Join(n.Dir, "raft", "committed")))
		n.Start()
	}
	ready(second)
	until(t, "the saved use is loaded", func() bool { return usedAt(second) })
}

// secretUse is an item of "client secret list".
type secretUse struct {
	ID         string
	Use        *time.Time `json:"last_reported_use"`
	LastReport *time.Time `json:"last_tenant_report"`
}

// newestSecret returns the active secret of the client web of acme.
func (w world) newestSecret() secretUse {
	w.t.Helper()
	return live.Decode[struct{ Items []secretUse }](w.t, w.run("client secret list web -t acme -o json")).Items[0]
}

// reportUse reports a use of that secret to the node or mirror in dir.
func reportUse(t *testing.T, dir string) {
	t.Helper()
	files, err := reader.Open(dir)
	check(t, err)
	client, err := files.Client("acme", "web")
	check(t, err)
	reporter := reader.NewReporter(files)
	reporter.Used(client, &client.Secrets[0])
	check(t, reporter.Flush())
}

func TestUsageSurvivesStoppingTheMirror(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	isUsed := func() bool { return w.newestSecret().Use != nil }
	reportUse(t, m.Dir)
	until(t, "the first report arrives, after which the mirror waits for a minute", isUsed)

	w.run("client secret rotate web -t acme --overlap 0s --wait")
	reportUse(t, m.Dir)
	m.Stop()
	stopped := w.newestSecret()
	require.NotNil(t, stopped.Use, "Use after the mirror has stopped")
	require.NotNil(t, stopped.LastReport, "LastReport after the mirror has stopped")
	if stopped.LastReport.Before(*stopped.Use) {
		t.Errorf("LastReport = %v, want no earlier than the use at %v", stopped.LastReport, stopped.Use)
	}
	if r := w.run("client secret list web -t acme"); !strings.Contains(r.Stderr, "usage for tenant acme was last reported") {
		t.Errorf("the table lacks the time of the last report:\n%s", r.Stderr)
	}

	// While no member is reachable, the mirror saves the report for its next start.
	m.Start()
	m.Logs("connected")
	w.run("client secret rotate web -t acme --overlap 0s --wait")
	n.Stop()
	m.Logs("disconnected")
	reportUse(t, m.Dir)
	m.Stop()
	n.Start()
	m.Servers = w.Address(n)
	m.Start()
	until(t, "the saved report arrives", isUsed)
}

func TestNewSecretInheritsNoUsageAfterARestore(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	archive := filepath.Join(w.Dir, "archive.tgz")
	w.run("snapshot save", archive)
	w.run("client secret rotate web -t acme --overlap 0s --wait")
	reportUse(t, n.Dir)
	used := w.newestSecret()
	until(t, "the next second begins", func() bool { return time.Now().Unix() > used.Use.Unix() })

	// The cluster remembers the revoked secret s1, but forgets s2 when the client is deleted.
	w.run("client delete web -t acme --yes")
	w.run("restore --yes", archive, "client/acme/web")
	w.run("client secret rotate web -t acme")
	if s := w.newestSecret(); s.ID == "s1" || s.Use != nil {
		t.Errorf("the new secret is %+v, want a new ID and no use", s)
	}

	w.run("client delete web -t acme --yes")
	w.addClient("acme", "web")
	w.run("client secret rotate web -t acme")
	if s := w.newestSecret(); s.ID != "s2" {
		t.Errorf("the second secret of a new client is %s", s.ID)
	}
}
