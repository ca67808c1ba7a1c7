package documents

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// withSecret returns a fake cluster whose writes return a generated secret.
func withSecret() *clitest.World {
	w := clitest.NewWorld()
	w.Fake.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{Outcome: mutation.Created, Name: "client/acme/web", Secret: "cps_SECRET", Published: true,
			Document: json.RawMessage(`{"format_version":"1.0","kind":"client"}`)}, nil
	}
	return w
}

func TestSecretRotateReportsWhenTheOldSecretExpires(t *testing.T) {
	w := clitest.NewWorld()
	w.Fake.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{Outcome: mutation.Updated, Name: "client/acme/batch", Published: true, Document: json.RawMessage(
			`{"kind":"client","secrets":[{"id":"s2","state":"active"},{"id":"s1","state":"retiring","expires_at":"2026-02-12T00:00:00Z"}]}`)}, nil
	}
	rotate := []string{"client", "secret", "rotate", "batch", "-t", "acme"}
	w.Run(rotate...).Want(t, 0, "client/acme/batch updated\n",
		"the old secret s1 is valid until 2026-02-12T00:00:00Z, so deploy the new one by then; to revoke the old one now: cpctl client secret revoke batch s1 -t acme\n")
	if r := w.Run(append(rotate, "-o", "json")...); r.Err != "" || !strings.Contains(r.Out, `"expires_at": "2026-02-12T00:00:00Z"`) {
		t.Errorf("in JSON: %+v", r)
	}
	if w.Requests[0].Overlap != nil {
		t.Errorf("overlap = %v, although no flag set it", *w.Requests[0].Overlap)
	}
}

// A generated secret is output exactly once, either to stdout or to a file.
func TestGeneratedSecretIsOutputExactlyOnce(t *testing.T) {
	create := []string{"client", "create", "web", "-t", "acme"}
	t.Run("on a table", func(t *testing.T) {
		withSecret().Run(create...).Want(t, 0, "client/acme/web created\nclient_secret   cps_SECRET\n", "save the secret now; it will not be shown again\n")
	})
	t.Run("in JSON", func(t *testing.T) {
		r := withSecret().Run(append(create, "-o", "json")...)
		assert.Contains(t, r.Out, `"client_secret": "cps_SECRET"`)
		assert.Empty(t, r.Err)
	})
	t.Run("not as a name", func(t *testing.T) {
		withSecret().Run(append(create, "-o", "name", "-q")...).Want(t, 2, "",
			"cpctl: -o name would not show the new secret; nothing was changed\n  pass --secret-out FILE, or omit -o name\n")
	})
	t.Run("alone on stdout", func(t *testing.T) {
		withSecret().Run(append(create, "--secret-out", "-")...).Want(t, 0, "cps_SECRET\n", "client/acme/web created\n")
	})
	t.Run("in a file", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "s")
		if err := os.WriteFile(path, []byte("old, longer than the new one"), 0o644); err != nil {
			t.Fatal(err)
		}
		r := withSecret().Run(append(create, "-o", "json", "--secret-out", path, "--force")...)
		assert.Equal(t, 0, r.Code, r.Err)
		assert.NotContains(t, r.Out+r.Err, "SECRET")
		clitest.WantFile(t, path, "cps_SECRET\n")
	})
	t.Run("no file without a secret", func(t *testing.T) {
		dir := t.TempDir()
		clitest.NewWorld().Run(append(create, "--secret-out", filepath.Join(dir, "s"))...).Want(t, 0, "client/acme/web created\n",
			"client/acme/web: no secret was generated\n")
		clitest.WantEmpty(t, dir)
	})
}

// A command's own retry gets no secret if the client has changed in between. No earlier run can have shown it.
func TestSecretLostWithinOneCommandIsAnError(t *testing.T) {
	w := clitest.NewWorld()
	w.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{Outcome: mutation.Rotated, Name: "client/acme/batch", Revision: 2, Replayed: true, Changed: true}, nil
	}
	r := w.Run("client", "secret", "rotate", "acme/batch", "--secret-out", "-")
	// This cluster has no history, so the advice must not guess which secret to revoke.
	assert.Regexp(t, `replace it:\n  cpctl client secret rotate client/acme/batch --secret-out -\n$`, r.Err)
	assert.Equal(t, 1, r.Code, r.Err)
	assert.Empty(t, r.Out)
}

func TestImportedSecret(t *testing.T) {
	for _, tt := range []struct{ name, stdin, want, err string }{
		{"final newlines are dropped", "s3cret\n\n", "s3cret", ""},
		{"a carriage return with it", "s3cret\r\n", "s3cret", ""},
		{"none is fine", "s3cret", "s3cret", ""},
		{"so is a byte-order mark", "\xEF\xBB\xBFs3cret\r\n", "s3cret", ""},
		{"UTF-16 is read", "\xFF\xFEs\x003\x00c\x00r\x00e\x00t\x00\r\x00\n\x00", "s3cret", ""},
		{"a dollar is no hash", "$3cret$", "$3cret$", ""},
		{"two lines are refused", "s3cret\nother\n", "", "cpctl: the secret has more than one line\n  the file must contain only the secret\n"},
		{"a hash is refused", "$pbkdf2-sha512$310000$c2FsdA$aGFzaA\n", "", "cpctl: expected a secret, but got a hash\n  to import a client with its hash, use apply (client_secret: {file: PATH});\n  to generate a new secret, omit --secret-file\n"},
		{"nothing is refused", "\n", "", "cpctl: the secret is empty\n"},
		{"a whole file is refused", strings.Repeat("x", 5000), "", "cpctl: - is larger than 4.1 kB\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Stdin = tt.stdin
			r := w.Run("client", "create", "web", "-t", "acme", "--secret-file", "-", "-q")
			if tt.err != "" {
				r.Want(t, 2, "", tt.err)
				return
			}
			require.Equal(t, 0, r.Code, r.Err)
			require.NotNil(t, w.Requests[0].Secret)
			assert.Equal(t, tt.want, *w.Requests[0].Secret)
			assert.NotContains(t, r.Out+r.Err, "s3cret")
		})
	}
}

func TestSecretIdentifyReportsAnIncompleteSearch(t *testing.T) {
	t.Parallel()
	w := clitest.NewWorld()
	w.Stdin = "hunter2\n"
	w.OnIdentify = func(args cluster.IdentifyRequest) (*cluster.IdentifyAnswer, error) {
		if args.Continue != "" {
			return nil, context.DeadlineExceeded
		}
		return &cluster.IdentifyAnswer{Unchecked: 7, Continue: "-",
			Matches: []cluster.SecretMatch{{Tenant: "acme", ClientID: "batch", ID: "s1", State: "active"}}}, nil
	}
	r := w.Run("client", "secret", "identify")
	assert.NotZero(t, r.Code, "exit code")
	assert.NotEqual(t, 3, r.Code, "exit code")
	assert.Contains(t, r.Out, "client/acme/batch")
	assert.Contains(t, r.Err, "7 slow secrets", "the error counts the unchecked secrets")
}
