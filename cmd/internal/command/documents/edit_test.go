package documents

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// The editors in this test are shell commands that modify the file.
func TestClientEdit(t *testing.T) {
	for _, tt := range []struct {
		name, editor, stdin string
		code                int
		sent                string // patch of the last request; "" if only the dry run is sent
		says                string
		keeps               bool
	}{
		{"a field is changed, another one deleted", `sed -i -e /client_name/d -e "s,https://a/2,https://a/3,"`, "y\n", 0,
			`{"redirect_uris":["https://a/1","https://a/3"],"client_name":null}`, ": change client \"web\" of tenant \"acme\"? [y/N] ", false},
		{"confirmation declined", `sed -i s/Web/Shop/`, "n\n", 2, "", "your edits are saved in ", true},
		{"bad YAML, and no second try", `sed -i "s/client_name: /client_name: [/"`, "n\n", 2, "", "open the editor again? [y/N] ", true},
		{"bad YAML, then fixed", `sh -c 'grep -q "name: \[" "$0" && sed -i "s/name: \[Web/name: Shop/" "$0" || sed -i "s/name: Web/name: [Web/" "$0"'`, "y\ny\n", 0,
			`{"client_name":"Shop"}`, "open the editor again? [y/N] ", false},
		{"the name stays", `sed -i s/client_id:.*/client_id:\ x/`, "n\n", 2, "", "the kind and name cannot be changed", true},
		{"the editor fails", `false`, "", 2, "", "editor \"false\" failed: exit status 1; nothing was changed", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("TMPDIR", dir)
			w := clitest.NewWorld()
			w.Docs["client/acme/web"] = strings.Replace(w.Docs["client/acme/web"], `"enabled"`, `"client_name":"Web","enabled"`, 1)
			w.Terminal, w.Stdin, w.Env["EDITOR"], w.Env["NO_COLOR"] = true, tt.stdin, tt.editor, "1"
			r := w.Run("client", "edit", "acme/web")
			if r.Code != tt.code || !strings.Contains(r.Err, tt.says) {
				t.Errorf("exit %d\n%s%s", r.Code, r.Out, r.Err)
			}

			sent := ""
			for _, req := range w.Requests {
				if !req.DryRun {
					sent = string(req.Patch)
				}
				if req.IfRevision == nil || *req.IfRevision != 4 {
					t.Errorf("sent %+v, not for revision 4", req)
				}
			}
			if sent != tt.sent {
				t.Errorf("sent %s, want %s", sent, tt.sent)
			}

			kept, _ := filepath.Glob(filepath.Join(dir, "*"))
			if (len(kept) > 0) != tt.keeps {
				t.Errorf("left %v", kept)
			}
			for _, path := range kept {
				info, err := os.Stat(path)
				if assert.NoError(t, err) {
					assert.Equal(t, os.FileMode(0o600), info.Mode().Perm(), path)
				}
				assert.Contains(t, r.Err, path)
			}
		})
	}
}

func TestEditRequiresATerminal(t *testing.T) {
	clitest.NewWorld().Run("client", "edit", "web", "-t", "acme").Want(t, 2, "", "cpctl: edit requires a terminal\n"+
		"  in a script, use: cpctl client get client/acme/web -o yaml > FILE, then cpctl client update -f FILE\n")
}

func TestEditWithoutChangesReportsUnchanged(t *testing.T) {
	w := clitest.NewWorld()
	w.Terminal, w.Env["EDITOR"] = true, "true"
	w.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{Outcome: mutation.Unchanged, Name: "client/acme/web", DryRun: req.DryRun}, nil
	}
	w.Run("client", "edit", "web", "-t", "acme").Want(t, 0, "client/acme/web unchanged\n",
		`editor "true" returned immediately; if it opens a window, make it wait, as in VISUAL="code --wait"`+"\n")
}
