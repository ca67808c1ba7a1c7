package cmd

import (
	"context"
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

var styleSequence = regexp.MustCompile("\x1b\\[[0-9;]*m")

// terminalWorld returns a fake cluster with a history, a degraded node and mirrors. Its
// terminal has 80 columns. name is used for all user-supplied text.
func terminalWorld(name string) *clitest.World {
	quoted := strings.ReplaceAll(name, "\x1b", `\u001b`)
	w := clitest.NewWorld()
	w.Terminal, w.Columns = true, 80
	w.Docs["client/acme/web"] = `{"kind":"client","tenant":"acme","client_id":"web","client_name":"` +
		quoted + `","enabled":true,` +
		`"token_endpoint_auth_method":"none","redirect_uris":["https://a/1","https://shop.acme.example/a/long/path/to/the/oauth/callback"],` +
		`"refresh_token_ttl":"720h","id_token_ttl":"36h","labels":{"keep_ttl":"48h"},"created_at":"2026-02-10T21:00:00Z"}`

	change := func(revision uint64, operation, object, before, after string) {
		c := history.Change{
			Point:     history.Point{Revision: revision},
			Time:      store.TimeOf(clitest.Now.Add(-time.Hour)),
			Actor:     "operator/" + name,
			Operation: operation,
			Object:    object,
		}
		if before != "" {
			c.Before = []byte(before)
		}
		if after != "" {
			c.After = []byte(after)
		}
		w.Changes = append(w.Changes, c)
	}
	change(8, "apply", "client/acme/old", `{"kind":"client","applied":{"owner":"git"}}`, "")
	change(8, "apply", "client/acme/web", `{"kind":"client","scopes":["a"]}`,
		`{"kind":"client","scopes":["b"],"client_name":"`+quoted+`"}`)
	change(9, "key.revoke", "keyset/acme", `{"kind":"keyset","keys":[{"kid":"k1","state":"active"}]}`,
		`{"kind":"keyset","keys":[{"kid":"k1","state":"revoked","revoke_reason":"`+quoted+` leaked"}]}`)

	st := *clitest.ThreeNodes
	st.Nodes = slices.Clone(st.Nodes)
	st.Nodes[1].State, st.Nodes[1].Reason = "degraded", "disk_full"
	st.Mirrors = &cluster.MirrorSummary{Connected: 1, Disconnected: 1}
	w.StatusAnswer = &st
	w.MirrorList.Items = []cluster.Mirror{
		{Name: "healthy", Node: "n1", State: cluster.MirrorCurrent},
		{Name: name, Node: "n1", State: cluster.MirrorDisconnected, Reason: "timeout"},
	}
	w.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{
			Outcome:     mutation.Scheduled,
			Name:        "keyset/acme",
			Published:   true,
			EffectiveAt: store.TimeOf(clitest.Now.Add(5 * time.Minute)),
		}, nil
	}
	return w
}

func TestTerminalHistoryReadsLikeGitLog(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	w.Run("history").Want(t, 0, `revision 9
who    operator/ana
when   2026-02-10 23:00:00 UTC (1h ago)
what   key.revoke
why    ana leaked

~ keyset/acme
    ~ keys.k1: active -> revoked

revision 8
who    operator/ana
when   2026-02-10 23:00:00 UTC (1h ago)
what   apply (owner git)

- client/acme/old
~ client/acme/web
    + client_name: ana
    ~ scopes:
        - a
        + b
`, "")
}

func TestHistoryLimitReportsAPartialRevision(t *testing.T) {
	const note = "only a part of revision 8 is shown; to see its other objects, raise --limit\n"
	for limit, want := range map[string]string{"1": "", "2": note, "3": ""} {
		for _, format := range []string{"table", "json"} {
			r := terminalWorld("ana").Run("history", "--limit", limit, "-o", format, "--stop-on-warning")
			if r.Code != 0 || r.Err != want {
				t.Errorf("--limit %s -o %s: exit %d, stderr %q; want exit 0 and %q", limit, format, r.Code, r.Err, want)
			}
		}
	}
}

func TestTerminalHistoryOmitsDefaultsAndShowsDays(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	const manifest = `{"slug":"acme","token_policy":{"refresh_token_ttl":"48h"},"labels":{"keep":"48h"}}`
	tenant, err := store.CompleteTenant(nil, []byte(manifest))
	if err != nil {
		t.Fatal(err)
	}
	created, err := json.Marshal(tenant)
	if err != nil {
		t.Fatal(err)
	}
	w.Changes = w.Changes[:2]
	w.Changes[0].Object, w.Changes[0].Before, w.Changes[0].After = "tenant/acme", nil, created
	w.Changes[1].Before = []byte(`{"refresh_token_ttl":"36h"}`)
	w.Changes[1].After = []byte(`{"refresh_token_ttl":"2160h"}`)

	const want = `
+ tenant/acme
    labels.keep: 48h
    token_policy.refresh_token_ttl: 2d
~ client/acme/web
    ~ refresh_token_ttl: 36h -> 90d
`
	if r := w.Run("history"); !strings.HasSuffix(r.Out, want) {
		t.Errorf("history prints:\n%s\nwant it to end with:%s", r.Out, want)
	}
	if r := w.Run("history", "-o", "wide"); !strings.Contains(r.Out, "    state: active\n") {
		t.Errorf("history -o wide omits a default:\n%s", r.Out)
	}
	if r := w.Run("history", "--no-headers"); !strings.Contains(r.Out, "2160h") {
		t.Errorf("history --no-headers rewrites a duration:\n%s", r.Out)
	}
}

// Times and digests are shortened only for a reader, who gets a table if it fits and blocks otherwise.
func TestTerminalWideTables(t *testing.T) {
	const precise, short = "2026-02-10T21:00:00.123456Z", "2026-02-10T21:00:00Z"
	digest := strings.Repeat("0123456789abcdef", 4)
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	w.Docs["client/acme/web"] = `{"kind":"client","tenant":"acme","client_id":"web","created_at":"` + precise + `"}`
	w.StatusAnswer.Nodes[0].Digest = digest
	w.OnAudit = func(a cluster.AuditRequest) (*cluster.AuditAnswer, error) {
		r := &cluster.AuditAnswer{Members: []cluster.MemberName{{Name: "n1", ID: "1"}}}
		if !a.End && a.Behind.Seq == 0 {
			r.Next.Seq = 1
			r.Lines = []string{`{"seq":1,"time":"` + precise + `","node":"n1","actor":"operator/ana","type":"client.update","target":"client/acme/web"}`}
		}
		return r, nil
	}

	for _, tt := range []struct{ args, title, full, shortened string }{
		{"client list -t acme", "CREATED", precise, short},
		{"audit --since 0", "TIME", precise, short},
		{"cluster status", "DIGEST", digest, digest[:12]},
	} {
		run := func(terminal bool, columns int, flags string) string {
			w.Terminal, w.Columns = terminal, columns
			return w.Run(strings.Fields(tt.args + " -o wide " + flags)...).Out
		}
		line := regexp.MustCompile("(?m)^" + tt.title + " +" + tt.shortened + "$")
		if out := run(true, 80, ""); !line.MatchString(out) {
			t.Errorf("%s at 80 columns has no line %s:\n%s", tt.args, line, out)
		}
		if out := run(true, 200, ""); !strings.Contains(out, tt.shortened+" ") || line.MatchString(out) {
			t.Errorf("%s at 200 columns is not a table with %s:\n%s", tt.args, tt.shortened, out)
		}
		for _, out := range []string{run(false, 80, ""), run(true, 80, "--no-headers")} {
			if !strings.Contains(out, tt.full) {
				t.Errorf("%s for a script lacks %s:\n%s", tt.args, tt.full, out)
			}
		}
	}
}

func TestTerminalDefaultListsKeepTheirRows(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"], w.Columns = "1", 24
	if out := w.Run("tenant", "list").Out; strings.Count(out, "SLUG") != 1 || !strings.Contains(out, "\nglobex ") {
		t.Errorf("tenant list prints:\n%s\nwant one header, and a row for each tenant", out)
	}
}

func TestTerminalWideListsShowDetails(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	w.Docs["client/acme/web"] = `{"kind":"client","tenant":"acme","client_id":"web","redirect_uris":["https://a/1","https://a/2"],"scopes":["openid","read"]}`
	w.Docs["scope/acme/read"] = `{"kind":"scope","tenant":"acme","name":"read","description":"Read your orders"}`
	for detail, kind := range map[string]string{
		"https://a/1 https://a/2": "client",
		"openid read":             "client",
		"Read your orders":        "scope",
	} {
		for _, w.Terminal = range []bool{true, false} {
			if out := w.Run(kind, "list", "-t", "acme", "-o", "wide").Out; strings.Contains(out, detail) != w.Terminal {
				t.Errorf("%s list (terminal: %t) prints:\n%s\nwant %q only on a terminal",
					kind, w.Terminal, out, detail)
			}
		}
	}
}

func TestTerminalKeyListShowsWhatEachKeyDoes(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	w.Docs["keyset/acme"] = `{"kind":"keyset","rotation":{"kid":"k2","effective_at":"2026-02-11T00:14:00Z"},"keys":[
		{"kid":"k1","state":"active"},
		{"kid":"k2","state":"next"},
		{"kid":"k3","state":"retiring","verify_until":"2026-02-11T03:00:00Z"},
		{"kid":"k4","state":"retiring","verify_until":"2026-02-10T23:59:59Z"},
		{"kid":"k5","state":"revoked","verify_until":"2026-02-11T03:00:00Z"}],
		"more":[{"kid":"k6","state":"next"}]}`
	w.Run("key", "list", "-t", "acme").Want(t, 0, `KID   ALG   STATE      AGE   SIGNS    VERIFIES
k1    -     active       -   now      now
k2    -     next         -   in 14m   now
k3    -     retiring     -   no       for 3h
k4    -     retiring     -   no       no
k5    -     revoked      -   no       no
k6    -     next         -   in 14m   now
`, "")
}

func TestTerminalKeyListKeepsItsUsageWhenNarrow(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"], w.Columns = "1", 25
	w.Docs["keyset/acme"] = `{"kind":"keyset","keys":[{"kid":"k1","state":"active"}]}`
	w.Run("key", "list", "-t", "acme").Want(t, 0, "KID   SIGNS   VERIFIES\nk1    now     now\n", "")
}

func TestTerminalListKeepsTimesInDescriptions(t *testing.T) {
	const description = "orders since 2026-02-10T21:00:00.923456Z"
	w := terminalWorld("ana")
	w.Docs["scope/acme/orders:read"] = `{"kind":"scope","tenant":"acme","name":"orders:read","description":"` + description + `"}`
	if r := w.Run("scope", "list", "-t", "acme", "-o", "wide"); !strings.Contains(r.Out, description) {
		t.Errorf("scope list printed:\n%s%s\nwant %q", r.Out, r.Err, description)
	}
}

func TestMissingTenantSuggestsAllTenantsOnlyForLists(t *testing.T) {
	for args, want := range map[string]bool{
		"client list":            true,
		"scope list":             true,
		"key list":               true,
		"client get web":         false,
		"client secret list web": false,
	} {
		r := clitest.NewWorld().Run(strings.Fields(args)...)
		assert.Equal(t, 2, r.Code, args)
		assert.Equal(t, want, strings.Contains(r.Err, "pass -A"), "whether %s suggests -A: %q", args, r.Err)
	}
}

func TestTerminalGetAlignsValuesAndShowsDays(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	w.Run("client", "get", "acme/web").Want(t, 0, `tenant                       acme
client_id                    web
client_name                  ana
enabled                      true
token_endpoint_auth_method   none
redirect_uris
    https://a/1
    https://shop.acme.example/a/long/path/to/the/oauth/callback
refresh_token_ttl            30d
id_token_ttl                 36h
labels.keep_ttl              48h
created_at                   3h ago
`, "")
}

func TestTerminalGetIsNotWidenedByOneLongKey(t *testing.T) {
	w := terminalWorld("ana")
	w.Env["NO_COLOR"] = "1"
	w.Docs["tenant/acme"] = `{"kind":"tenant","slug":"acme","oauth_policy":{"token_endpoint_auth_methods_allowed":["none"]}}`
	w.Run("tenant", "get", "acme").
		Want(t, 0, "slug   acme\noauth_policy.token_endpoint_auth_methods_allowed\n       none\n", "")
}

func TestTerminalStyles(t *testing.T) {
	for args, want := range map[string]string{
		"tenant list":         "\x1b[1mSLUG\x1b[0m",
		"key list -t acme":    "\x1b[33mretiring\x1b[0m",
		"tenant get globex":   "\x1b[33msuspended\x1b[0m",
		"cluster mirrors":     "\x1b[31mdisconnected\x1b[0m (timeout)",
		"history":             "\x1b[31m- client/acme/old\x1b[0m",
		"tenant get nosuch":   "\x1b[1;31mcpctl:\x1b[0m ",
		"client get acme/web": "\x1b[1mclient_name\x1b[0m",
		"client list -t acme": "ana\uFFFD[2J",
		"cluster status":      "disk_full: free disk space",
	} {
		w := terminalWorld("ana\x1b[2J")
		r := w.Run(strings.Fields(args)...)
		colored := r.Out + r.Err
		if !strings.Contains(colored, want) {
			t.Errorf("%s does not print %q:\n%q", args, want, colored)
		}

		w.Env["NO_COLOR"] = "1"
		r = w.Run(strings.Fields(args)...)
		plain := r.Out + r.Err
		assert.NotContains(t, plain, "\x1b", "%s with NO_COLOR", args)
		assert.Equal(t, styleSequence.ReplaceAllString(colored, ""), plain, "%s must differ only in color", args)
		assert.Empty(t, tooWide(plain, 80), "%s with NO_COLOR", args)
	}
}

// An earlier command may have scheduled the rotation, so the activation time is read from the
// keyset.
func TestTerminalKeyRotationExplainsItsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := terminalWorld("ana")
		w.OnWrite = nil
		w.Docs["keyset/acme"] = `{"kind":"keyset","keys":[{"kid":"k2","state":"next"}],"rotation":{"kid":"k2","effective_at":"2026-02-11T00:05:00Z"}}`
		r := w.Run("key", "rotate", "-t", "acme", "--wait", "--timeout", "3s")
		assert.Equal(t, 1, strings.Count(r.Err, "waiting 5m0s for cached copies of the JWKS"), r.Err)
		assert.Contains(t, r.Err, "5m0s left")
		if r.Code != 10 || !strings.Contains(r.Err, "the rotation is scheduled for 2026-02-11T00:05:00") {
			t.Errorf("the timeout exits %d with %q", r.Code, r.Err)
		}
	})
}

// Scripts parse this output, so nothing that is meant for terminals may show up in it.
func TestTerminalFeaturesStayOutOfPipes(t *testing.T) {
	for args, want := range map[string]string{
		"history": `REVISION   TIME                   WHO            OBJECT            CHANGE
       9   2026-02-10T23:00:00Z   operator/ana   keyset/acme       keys.k1: active -> revoked
       8   2026-02-10T23:00:00Z   operator/ana   client/acme/web   client_name: + ana
       8   2026-02-10T23:00:00Z   operator/ana   client/acme/web   scopes: - a, + b
       8   2026-02-10T23:00:00Z   operator/ana   client/acme/old   deleted
`,
		"client list -t acme":       "ID      TYPE           REDIRECTS   SCOPES   ENABLED   AGE\n",
		"client get acme/web":       "callback\nrefresh_token_ttl            720h\n",
		"key list -t acme":          "\nk0    EdDSA   retiring   41d",
		"tenant get nosuch":         "cpctl: ",
		"cluster status":            "41s   disk_full\n",
		"key rotate -t acme --wait": "waiting until the rotation takes effect at 2026-02-11T00:05:00",
	} {
		for _, color := range []string{"auto", "always"} {
			w := terminalWorld("ana")
			w.Terminal, w.Env["CPCTL_COLOR"] = false, color
			r := w.Run(strings.Fields(args)...)
			got := r.Out + r.Err
			if !strings.Contains(got, want) || strings.Contains(got, "\x1b[1") {
				t.Errorf("%s with color %s:\n%s\nwant:\n%s", args, color, got, want)
			}
		}

		w := terminalWorld("ana")
		onTerminal := w.Run(strings.Fields(args + " -o json")...)
		w.Terminal = false
		if inPipe := w.Run(strings.Fields(args + " -o json")...); inPipe.Out != onTerminal.Out {
			t.Errorf("%s -o json on a terminal:\n%s\nin a pipe:\n%s", args, onTerminal.Out, inPipe.Out)
		}
	}
}

func TestTerminalStatusExplainsEveryDocumentedReason(t *testing.T) {
	// The table in the docs abbreviates these reasons.
	reasons := []string{
		"certificate_revoked", "certificate_expired",
		"authority_replaced", "authority_expired", "authority_not_good_yet",
	}
	reasons = append(reasons, documentedNames(t, "../docs/reference/cluster.md", "| Reason | Problem |")...)

	for _, reason := range reasons {
		w := terminalWorld("ana")
		w.Columns, w.StatusAnswer.Nodes[1].Reason = 200, reason
		if out := w.Run("cluster", "status").Out; !regexp.MustCompile(`41s +` + reason + `.*: \w+`).MatchString(out) {
			t.Errorf("%s is not explained:\n%s", reason, out)
		}
	}
}

// outage is a cluster that hangs on the second status request, and has a new term afterward.
type outage struct {
	cli.Cluster
	polls int
}

func (o *outage) Status(ctx context.Context) (*cluster.Status, error) {
	o.polls++
	if o.polls == 2 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	st, err := o.Cluster.Status(ctx)
	if o.polls > 2 {
		st.Term = 5
	}
	return st, err
}

func TestStatusWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := func(terminal bool, rows int, flags ...string) clitest.Result {
			w := terminalWorld("ana\x1b[2J")
			w.Terminal, w.Env["NO_COLOR"] = terminal, "1"
			return w.With(func(e *cli.Env) {
				e.Now, e.Rows = nil, func() int { return rows }
				e.Dial = func(rpc.Options) cli.Cluster { return &outage{Cluster: w.Fake} }
			}, append([]string{"cluster", "status", "--watch", "--timeout", "7500ms"}, flags...)...)
		}

		r := watch(true, 40)
		frames := strings.Split(r.Out, "\x1b[H")[1:]
		require.Equal(t, 0, r.Code, r.Err)
		require.Len(t, frames, 3, "%q", r.Out)
		require.NotContains(t, r.Out, "\x1b[2J")
		for i, want := range []string{
			`term +4.*disk_full: free.*disconnected.*healthy`,
			`no response.*view is 6s old.*term +4`,
			`term +5.*\x1b\[\?1049l.*term +5`,
		} {
			if !regexp.MustCompile("(?s)" + want).MatchString(frames[i]) {
				t.Errorf("frame %d does not match %s:\n%q", i, want, frames[i])
			}
		}

		first := strings.Split(watch(true, 10).Out, "\x1b[H")[1]
		assert.Equal(t, 9, strings.Count(first, "\n"), "lines on a terminal with 10 rows: %q", first)
		assert.Contains(t, first, "more lines)")

		piped := watch(false, 0)
		assert.Equal(t, 2, strings.Count(piped.Out, "\nhealthy "), "reports in a pipe: %q", piped.Out)
		assert.NotContains(t, piped.Out, "\x1b", "in a pipe")
		assert.Contains(t, piped.Err, "no response")

		asJSON := watch(true, 40, "-o", "json")
		assert.Equal(t, 2, strings.Count(asJSON.Out, `"cluster_status"`), "reports with -o json: %q", asJSON.Out)
		assert.NotContains(t, asJSON.Out, "\x1b", "with -o json")

		w := terminalWorld("ana")
		w.Fail = store.Errorf(store.CodeDenied, "not allowed")
		if r := w.Run("cluster", "status", "--watch"); r.Code == 0 || r.Out != "" {
			t.Errorf("a denied request does not end the watch: %+v", r)
		}
	})
}

func TestCompletionOfRevisions(t *testing.T) {
	const want = "9\tkey.revoke keyset/acme by operator/ana\uFFFD[2J\n8\tapply client/acme/old and more by operator/ana\uFFFD[2J\n:36\n"
	if got := terminalWorld("ana\x1b[2J").Run("__complete", "undo", "").Out; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCompletionOfEveryDocumentedAuditType(t *testing.T) {
	offered := strings.Fields(clitest.NewWorld().Run("__complete", "audit", "--type", "").Out)
	for _, name := range documentedNames(t, "../docs/reference/audit.md", "| Type | Event |") {
		if !slices.Contains(offered, name) {
			t.Errorf("docs/reference/audit.md lists %s; add it to eventTypes in cmd/internal/command/audit/types.go", name)
		}
	}
}

// documentedNames returns the names in the first column of the Markdown table with the given header.
// It skips abbreviations that end in "...".
func documentedNames(t *testing.T, path, header string) (names []string) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), header)
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.Lines(table) {
		cell, _, _ := strings.Cut(strings.TrimPrefix(row, "|"), "|")
		for _, m := range regexp.MustCompile("`([\\w.]*\\w)`").FindAllStringSubmatch(cell, -1) {
			names = append(names, m[1])
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s has no table %s", path, header)
	}
	return names
}
