package restore

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestRestoreRejectsOnlyUndecodableDocuments(t *testing.T) {
	t.Parallel()
	public, withSecret := store.ClientPath("acme", "spa"), store.ClientPath("acme", "batch")
	for _, tt := range []struct {
		name, path, updatedBy string
		want                  error
	}{
		{"not JSON", public, `x"`, store.ErrIntegrity},
		{"an unescaped quote", public, `"a"b`, store.ErrIntegrity},
		{"a wrong type", public, `5, "x": "`, store.ErrIntegrity},
		{"a scope", store.ScopePath("acme", "openid"), `x"`, store.ErrIntegrity},
		{"a client with a secret", withSecret, `x"`, store.ErrInternal}, // the code of earlier releases
		{"a control character, which only fails validation", public, `"\u0007`, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorldAt(t, mutation.Level)
			patch := []byte(`{"token_endpoint_auth_method": "none", "redirect_uris": ["https://a.example/"]}`)
			w.Write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "spa", Patch: patch})
			before := w.Image()
			tx := before.Begin()
			text := bytes.Replace(before.Get(tt.path).Bytes, []byte(`"updated_by": "`), []byte(`"updated_by": `+tt.updatedBy), 1)
			text = bytes.Replace(text, []byte("\n  \"created_at\": \"20"), []byte("\n  \"created_at\": \"21"), 1) // updated_by alone is no difference
			loadErr := tx.Load(tt.path, text)
			edited, _ := tx.Freeze(before.Index, before.Term)
			var archive bytes.Buffer
			if err := errors.Join(loadErr, snapshot.Write(&archive, edited, w.Identity.ClusterID)); err != nil {
				t.Fatal(err)
			}
			if _, err := snapshot.Read(bytes.NewReader(archive.Bytes()), snapshot.Limits{}); err != nil {
				t.Errorf("a node could not start with this state: %v", err)
			}

			_, err := w.restorer.Restore(t.Context(), &archive, cluster.RestoreRequest{RequestID: "r"}, admin)
			if !errors.Is(err, tt.want) {
				t.Fatalf("Restore = %v, want %v", err, tt.want)
			}
			if err != nil && !strings.Contains(err.Error(), tt.path) {
				t.Errorf("%q does not name the file", err)
			}
			if changed := w.Image().DataDigest() != before.DataDigest(); changed != (err == nil) {
				t.Errorf("changed = %t after Restore = %v", changed, err)
			}
		})
	}
}

// Earlier releases restored such clients.
func TestUndecodableLiveClientDoesNotBlockARestore(t *testing.T) {
	restored := newWorldAt(t, mutation.Level).Image().Get(store.ClientPath("acme", "batch"))
	live := &store.Doc{Path: restored.Path, Bytes: []byte("x")}
	if warnings, err := secretWarnings(store.Ref{}, live, restored, 0); warnings != nil || err != nil {
		t.Errorf("secretWarnings = %q, %v; want neither", warnings, err)
	}
}
