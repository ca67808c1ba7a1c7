package cmd

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestWarningsNeverPrecedeAJSONError(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("damaged.tgz", []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, warning := range map[string]string{
		"snapshot copy . copy.tgz":           "warning: skipping damaged.tgz",
		"client disable web missing -t acme": "warning: from the leader",
	} {
		w := clitest.NewWorld()
		w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
			if req.Name == "missing" {
				return nil, store.Errorf(store.CodeRefused, "refused")
			}
			return &mutation.Answer{Outcome: mutation.Updated, Name: "client/acme/web", Published: true, Note: "warning: from the leader"}, nil
		}
		r := w.Run(strings.Fields(line + " -o json")...)
		var got struct{ Error store.Error }
		if err := json.Unmarshal([]byte(r.Err), &got); err != nil || !strings.Contains(got.Error.Hint, warning) {
			t.Errorf("%s: stderr = %q, want one JSON error with %q in its hint", line, r.Err, warning)
		}
	}
}

// Each server fails for another reason than the flag, which shows that it got past the warning.
func TestStopOnWarningIsIgnoredByServers(t *testing.T) {
	for _, line := range []string{"node --log-level none", "mirror --log-level none", "gate --listen none", "dev -f missing.yaml"} {
		w := clitest.NewWorld()
		w.Env["CPCTL_STOP_ON_WARNING"] = "not a boolean"
		r := w.Run(append(strings.Fields(line), "--stop-on-warning", "-t", "")...)
		if r.Code != 2 || !strings.HasPrefix(r.Err, "warning: --tenant is empty") {
			t.Errorf("%s = %+v, want a warning and a usage error", line, r)
		}
	}
}
