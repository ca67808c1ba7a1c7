package documents

import (
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestLastUseTimeDistinguishesUnknownFromUnused(t *testing.T) {
	t.Parallel()
	ago := func(d time.Duration) store.Time { return store.TimeOf(clitest.Now.Add(-d)) }
	coverage := cluster.Use{Tenant: "acme", Since: ago(100 * 24 * time.Hour), Time: ago(0)}
	used := func(uid string, d time.Duration) cluster.Use {
		return cluster.Use{Tenant: "acme", ClientID: "batch", UID: uid, SecretID: "s1", Time: ago(d)}
	}
	for _, c := range []struct {
		name           string
		uses           []cluster.Use
		secret, client string
		warns          bool
	}{
		{"no reports", nil, "unknown", "unknown", false},
		{"other clients only", []cluster.Use{coverage}, "none since 2026-02-10T00:00:00Z", "none since 2026-01-01T00:00:00Z", false},
		{"no report since the secret was created", []cluster.Use{{Tenant: "acme", Since: coverage.Since, Time: ago(48 * time.Hour)}},
			"unknown", "none since 2026-01-01T00:00:00Z", false},
		{"recent use", []cluster.Use{coverage, used("u1", 5*time.Minute)}, "5m", "2026-02-10T23:55:00Z", true},
		{"old use", []cluster.Use{used("u1", 72*time.Hour)}, "3d", "2026-02-08T00:00:00Z", false},
	} {
		w := clitest.NewWorld()
		w.Uses = c.uses
		w.Docs["client/acme/batch"] = strings.Replace(w.Docs["client/acme/batch"], "{", `{"uid":"u1",`, 1)
		if r := w.Run("client", "secret", "list", "batch", "-t", "acme"); !strings.HasSuffix(r.Out, " "+c.secret+"\n") {
			t.Errorf("%s: the list of secrets lacks %q: %+v", c.name, c.secret, r)
		}
		if r := w.Run("client", "list", "-t", "acme", "-o", "wide"); !strings.HasSuffix(strings.Split(r.Out, "\n")[1], " "+c.client) {
			t.Errorf("%s: the list of clients lacks %q: %+v", c.name, c.client, r)
		}
		if r := w.Run("client", "list", "-t", "acme", "-o", "json", "--sort", "last_reported_use"); r.Code != 0 || strings.Contains(r.Out, "reported") {
			t.Errorf("%s: the JSON of clients is not what apply accepts: %+v", c.name, r)
		}

		w.Terminal, w.Stdin = true, "n\n"
		r := w.Run("client", "secret", "revoke", "batch", "s1", "-t", "acme")
		if before, _, _ := strings.Cut(r.Err, "[y/N]"); strings.Contains(before, "last reported use") != c.warns {
			t.Errorf("%s: revoke prints %q", c.name, r.Err)
		}
	}
}

func TestSecretListWarnsAboutARetiringSecretThatIsStillUsed(t *testing.T) {
	t.Parallel()
	const warning = "warning: secret s0 of client/acme/batch expires in 4h, but was used 1h ago\n"
	for _, c := range []struct {
		args    string
		usedAgo time.Duration // the overlap began 24 hours ago
		want    bool
	}{
		{"batch -t acme", time.Hour, true},
		{"batch -t acme -o json --quiet", time.Hour, true},
		{"-A --expiring 30d", time.Hour, true},
		{"-A --expiring 1h", time.Hour, true},
		{"-A --expiring 30d", 11 * time.Hour, false},
	} {
		w := clitest.NewWorld()
		w.Docs["client/acme/batch"] = strings.Replace(w.Docs["client/acme/batch"], `"secrets":[`,
			`"uid":"u1","secrets":[{"id":"s0","state":"retiring","created_at":"2026-01-01T00:00:00Z","expires_at":"2026-02-11T04:00:00Z"},`, 1)
		w.Uses = []cluster.Use{{Tenant: "acme", ClientID: "batch", UID: "u1", SecretID: "s0", Time: store.TimeOf(clitest.Now.Add(-c.usedAgo))}}
		r := w.Run(strings.Fields("client secret list " + c.args)...)
		if r.Code != 0 {
			t.Errorf("%s: exit %d, want 0", c.args, r.Code)
		}
		if c.want && !strings.Contains(r.Err, warning) {
			t.Errorf("%s: stderr = %q, want it to contain %q", c.args, r.Err, warning)
		}
		if !c.want && r.Err != "" {
			t.Errorf("%s, used %s ago: stderr = %q, want nothing", c.args, c.usedAgo, r.Err)
		}
	}
}
