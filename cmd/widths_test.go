package cmd

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// commandPaths returns the path of every command, such as {"client", "list"}.
func commandPaths() [][]string {
	var paths [][]string
	var walk func(*cobra.Command, []string)
	walk = func(cmd *cobra.Command, path []string) {
		paths = append(paths, path)
		for _, c := range cmd.Commands() {
			walk(c, append(slices.Clip(path), c.Name()))
		}
	}
	walk(newRoot(&cli.Env{Out: io.Discard, Err: io.Discard}), nil)
	return paths
}

// tooWide returns the first line that is wider than columns, or "" if there is none. A
// line with only a command or a single word may be wider.
func tooWide(text string, columns int) string {
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		trimmed := strings.TrimSpace(line)
		alone := !strings.ContainsAny(trimmed, " ─") || strings.HasPrefix(strings.Trim(trimmed, `"`), "cpctl ")
		if utf8.RuneCountInString(line) > columns && !alone {
			return line
		}
	}
	return ""
}

func TestHelpFitsTheTerminalWithoutBreakingWords(t *testing.T) {
	words := func(text string) []string {
		isContinuation := func(word string) bool { return word == `\` } // of a shell line
		all := slices.DeleteFunc(strings.Fields(text), isContinuation)
		slices.Sort(all)
		return all
	}
	topics := [][]string{{"help", "flags"}, {"help", "roles"}, {"help", "exit-codes"}}
	for _, path := range append(commandPaths(), topics...) {
		args := append(path, "--help")
		if len(path) == 2 && path[0] == "help" {
			args = path
		}
		w := clitest.NewWorld()
		w.Terminal, w.Columns, w.Env["NO_COLOR"] = true, 100, "1"
		wide := w.Run(args...).Out
		for _, w.Columns = range []int{80, 60} {
			narrow := w.Run(args...).Out
			if line := tooWide(narrow, w.Columns); line != "" {
				t.Errorf("%v is wider than %d columns: %s", args, w.Columns, line)
			}
			if !slices.Equal(words(narrow), words(wide)) {
				t.Errorf("%v breaks a word:\n%s", args, narrow)
			}
		}
	}
}

// In a pipe, only examples and flags may be wider than 80 columns.
func TestHelpInAPipeFits80Columns(t *testing.T) {
	for _, args := range []string{"--help", "cluster --help", "help roles", "help exit-codes"} {
		for line := range strings.Lines(clitest.NewWorld().Run(strings.Fields(args)...).Out) {
			if len(line) > 80+len("\n") {
				t.Errorf("%s is too wide: %s", args, line)
			}
		}
	}
}

func TestGlobalFlagsAreListedOnlyInHelpFlags(t *testing.T) {
	flags := clitest.NewWorld().Run("help", "flags").Out
	newRoot(&cli.Env{}).PersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !strings.Contains(flags, "--"+f.Name+" ") {
			t.Errorf("help flags does not have --%s", f.Name)
		}
	})

	help := clitest.NewWorld().Run("key", "list", "--help").Out
	assert.NotContains(t, help, "--no-headers")
	assert.Contains(t, help, "cpctl help flags")
	assert.Contains(t, help, "--global ")
}

// On terminals of 80 and 60 columns, output fits the width and no word is split.
func TestOutputFitsTheTerminalWidth(t *testing.T) {
	const kid = "vTVHq0bTzXq0Zc0tq6zqkRj3bJ0mOa7a8QnV2Jv1x5E"
	w := clitest.NewWorld()
	w.Docs["tenant/globex-industries"] = `{"kind":"tenant","slug":"globex-industries","display_name":"Globex Industries and all of its daughters","state":"active","issuer":"https://id.globex-industries.example"}`
	w.Docs["client/globex-industries/0192f2c8-7b1e-7c55-b8a7-3f1d1c2b4a59"] = `{"kind":"client","tenant":"globex-industries","client_id":"0192f2c8-7b1e-7c55-b8a7-3f1d1c2b4a59","enabled":true,"token_endpoint_auth_method":"client_secret_basic","redirect_uris":["http://app.globex-industries.example/callback"],"secrets":[],"created_at":"2026-02-10T21:00:00Z"}`
	w.Docs["keyset/globex-industries"] = `{"kind":"keyset","tenant":"globex-industries","keys":[{"kid":"` + kid + `","alg":"EdDSA","state":"active","public_jwk":{},"created_at":"2026-02-10T21:00:00Z"}]}`
	w.Terminal = true
	w.Env["TERM"], w.Env["NO_COLOR"] = "xterm", "1"
	w.StatusAnswer = &cluster.Status{Nodes: []cluster.NodeStatus{
		{
			Name:    "frankfurt-1",
			ID:      "0192f2c8-7b1e-7c55-b8a7-3f1d1c2b4a59",
			Address: "cpctl-0.cpctl.identity.svc.cluster.local:7700",
			Role:    "leader",
			State:   "lost",
			Silent:  "connection refused",
		},
	}}
	w.OnAudit = func(a cluster.AuditRequest) (*cluster.AuditAnswer, error) {
		r := new(cluster.AuditAnswer)
		r.Members = []cluster.MemberName{{Name: "frankfurt-1", ID: "1"}}
		if !a.End && a.Behind.Seq == 0 {
			r.Next.Seq = 1
			r.Lines = []string{`{"seq":1,"time":"2026-02-10T21:00:00.000000Z","node":"frankfurt-1","actor":"operator/ana","type":"client.update","target":"client/acme/web","request_id":"0192f2c8-7b1e-7c55-b8a7-3f1d1c2b4a59","result":"ok"}`}
		}
		return r, nil
	}

	w.Fake.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		difference := []store.FieldDifference{{
			Path: "client_name",
			Old:  []byte(`"The web shop"`),
			New:  []byte(`"A name of many words that somebody has given to one of his clients"`),
		}}
		return &mutation.Answer{
			Outcome: mutation.Updated, Name: "client/acme/web", Revision: 7, Published: true, Difference: difference,
		}, nil
	}

	realm := filepath.Join(t.TempDir(), "realm.json")
	const export = `{"realm":"shop","clients":[{"clientId":"wild","publicClient":true,"redirectUris":["https://wild.example/*"]}]}`
	if err := os.WriteFile(realm, []byte(export), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, args := range []string{
		"import " + realm + " --out " + filepath.Join(t.TempDir(), "config"),
		"client list -A", "client list -A -o wide", "key list -A", "key list -A -o wide",
		"tenant list", "scope list -A", "lint",
		"cluster status", "cluster status -o wide", "cluster members",
		"audit --since 0", "audit client/acme/web --since 0",
		"client get nosuch -t globex", "client get web -t",
		"client create a -t acme --redirect-uri https://a.example/cb,https://b.example/cb",
		"tenant list --columns slug,nothing", "tenant get acme", "client get web -t acme", "context show", "whoami",
		"client update web -t acme --name x",
	} {
		for _, columns := range []int{80, 60} {
			w.Columns = columns
			r := w.Run(strings.Fields(args)...)
			if line := tooWide(r.Out+r.Err, columns); line != "" {
				t.Errorf("%s is wider than %d columns: %s\nin\n%s%s", args, columns, line, r.Out, r.Err)
			}
			if args == "key list -A" && !strings.Contains(r.Out, kid) {
				t.Errorf("the id of a key is broken:\n%s", r.Out)
			}
		}
	}
}

// Users copy and paste the command in a hint, so it must stay on one line.
func TestErrorHintKeepsACommandOnOneLine(t *testing.T) {
	w := clitest.NewWorld()
	w.Terminal, w.Columns, w.Env["NO_COLOR"] = true, 60, "1"
	w.Fake.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		return nil, store.Errorf(store.CodeUnknown,
			"it is not known whether the change was made, because no answer came from the cluster")
	}
	r := w.Run("tenant", "update", "acme", "--display-name", "A  B",
		"--request-id", "0192f2c8-7b1e-7c55-b8a7-3f1d1c2b4a59")
	const want = "cpctl: it is not known whether the change was made, because\n  no answer came from the cluster\n" +
		"  the change may have been applied; to retry without\n    applying it twice, run:\n" +
		"  cpctl tenant update acme --display-name 'A  B' --request-id 0192f2c8-7b1e-7c55-b8a7-3f1d1c2b4a59\n"
	if r.Err != want {
		t.Errorf("got\n%s\nwant\n%s", r.Err, want)
	}
}

func TestUpdateWarnsAboutItemsLostFromAReplacedList(t *testing.T) {
	for _, tt := range []struct {
		fact, args string
		removed    []json.RawMessage
		want       string
	}{
		{"a flag replaces the list", "--redirect-uri https://new", []json.RawMessage{[]byte(`"https://old"`)},
			"replacing redirect_uris removes https://old; to append instead: --add redirect_uris=https://new\n" +
				"to revert this update: cpctl undo 7\n"},
		{"nothing is lost", "--redirect-uri https://new", nil, ""},
		{"an element is removed on purpose", "--remove redirect_uris=https://old",
			[]json.RawMessage{[]byte(`"https://old"`)}, ""},
	} {
		w := clitest.NewWorld()
		w.Fake.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
			difference := []store.FieldDifference{
				{Path: "redirect_uris", Added: []json.RawMessage{[]byte(`"https://new"`)}, Removed: tt.removed},
			}
			return &mutation.Answer{
				Outcome: mutation.Updated, Name: "client/acme/web", Revision: 7, Published: true,
				Difference: difference,
			}, nil
		}
		r := w.Run(append([]string{"client", "update", "web", "-t", "acme"}, strings.Fields(tt.args)...)...)
		if r.Err != tt.want {
			t.Errorf("%s: stderr %q, want %q", tt.fact, r.Err, tt.want)
		}
	}
}
