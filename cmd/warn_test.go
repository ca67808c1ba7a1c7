package cmd

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestWarningsNeverPrecedeAJSONError(t *testing.T) {
	for line, warning := range map[string]string{
		"client disable missing -t acme -s a:1 -s b:1": "warning: --server is repeated",
		"client disable web missing -t acme":           "warning: from the leader",
	} {
		w := clitest.NewWorld()
		w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
			if req.Name == "missing" {
				return nil, store.Errorf(store.CodeRefused, "refused")
			}
			return &mutation.Answer{
				Outcome: mutation.Updated, Name: "client/acme/web", Published: true, Note: "warning: from the leader",
			}, nil
		}
		r := w.Run(strings.Fields(line + " -o json")...)
		var got struct{ Error store.Error }
		if err := json.Unmarshal([]byte(r.Err), &got); err != nil || !strings.Contains(got.Error.Hint, warning) {
			t.Errorf("%s: stderr = %q, want one JSON error with %q in its hint", line, r.Err, warning)
		}
	}
}

// worldWithNotes refuses the clients whose names start with "bad", and has a note for every other client.
func worldWithNotes() *clitest.World {
	w := clitest.NewWorld()
	w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
		if strings.HasPrefix(req.Name, "bad") {
			return nil, store.Errorf(store.CodeRefused, "refused").WithHint("fix %s", req.Name)
		}
		return &mutation.Answer{
			Outcome: mutation.Updated, Name: "client/acme/" + req.Name, Published: true, Note: "warning: " + req.Name,
		}, nil
	}
	return w
}

func TestJSONErrorsIncludeTheRestOfStderr(t *testing.T) {
	r := worldWithNotes().Run(strings.Fields("client disable a bad1 b bad2 c -t acme -o json")...)
	var hints []string
	for d := json.NewDecoder(strings.NewReader(r.Err)); d.More(); {
		var got struct{ Error store.Error }
		if err := d.Decode(&got); err != nil {
			t.Fatalf("stderr = %q: %v", r.Err, err)
		}
		hints = append(hints, got.Error.Hint)
	}
	assert.Equal(t, 8, r.Code)
	assert.Equal(t, []string{"warning: a\nfix bad1", "warning: b\nwarning: c\nfix bad2"}, hints)
}

func TestJSONOutputKeepsNotesAsText(t *testing.T) {
	for name, c := range map[string]struct {
		line     string
		terminal bool
	}{
		"success":           {line: "client disable a -t acme"},
		"terminal":          {line: "client disable a bad -t acme", terminal: true},
		"verbose":           {line: "client disable a bad -t acme -v"},
		"until interrupted": {line: "audit --follow --limit -1 -s a:1 -s b:1"},
	} {
		w := worldWithNotes()
		w.Terminal = c.terminal
		r := w.Run(strings.Fields(c.line + " -o json --color never")...)
		if !strings.Contains("\n"+r.Err, "\nwarning: ") {
			t.Errorf("%s: stderr = %q, want a line with a warning", name, r.Err)
		}
	}
}

// Each server fails for another reason than the empty flag, which shows that it got past the warning.
func TestStopOnWarningIsIgnoredByServers(t *testing.T) {
	for _, line := range []string{
		"node --log-level none", "mirror --log-level none", "gate --listen none", "dev -f missing.yaml",
	} {
		w := clitest.NewWorld()
		w.Env["CPCTL_STOP_ON_WARNING"] = "not a boolean"
		r := w.Run(append(strings.Fields(line), "-t", "")...)
		if r.Code != 2 || !strings.HasPrefix(r.Err, "warning: --tenant is empty") {
			t.Errorf("%s = %+v, want a warning and a usage error", line, r)
		}
	}
}

func TestStopNamesTheMistakeTheRemedyAndThenTheOverride(t *testing.T) {
	args := []string{"tenant", "update", "acme", "--issuer", "", "--quiet"}
	w := clitest.NewWorld()
	w.Run(args...).Want(t, 8, "", `cpctl: --issuer is empty, so the tenant would have no issuer; nothing was changed
  check for an unset variable, or pass --set issuer=null
  if this is intended, pass --stop-on-warning=false
`)
	assert.Empty(t, w.Requests)

	assert.Zero(t, w.Run(append(args, "--stop-on-warning=false")...).Code, "with the flag")
	w.Env["CPCTL_STOP_ON_WARNING"] = "false"
	assert.Zero(t, w.Run(args...).Code, "with the variable")
	assert.Len(t, w.Written(), 2)
}

func TestSinceInTheFutureGetsANote(t *testing.T) {
	for _, command := range []string{"audit", "history"} {
		for flags, wantNote := range map[string]bool{"--since 2099-01-01": true, "--since 1h": false, "--since today": false, "--until 2099-01-01": false} {
			r := clitest.NewWorld().Run(strings.Fields(command + " " + flags)...)
			assert.Zero(t, r.Code, "%s %s printed %q", command, flags, r.Err)
			assert.Equal(t, wantNote, strings.Contains(r.Err, "--since is in the future"), "%s %s printed %q", command, flags, r.Err)
		}
	}
}
