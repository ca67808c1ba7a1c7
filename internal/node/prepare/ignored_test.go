package prepare

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
)

func TestIgnoredFieldsCauseAWarning(t *testing.T) {
	type request = mutation.Request
	secret := new("a-chosen-secret-0123456789-abcdefghijklmnopqrstuvwxyz")
	service, label := []byte(`{"grant_types": ["client_credentials"]}`), []byte(`{"labels": {"a": "b"}}`)
	for _, c := range []struct {
		name, ignored string
		req           request
	}{
		{"tenant update with a secret", "Secret", request{Op: mutation.OpTenantUpdate, Name: "acme", Secret: secret, Patch: label}},
		{"create with a secret", "", request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "new", Secret: secret, Patch: service}},
		{"rotation with a secret", "", request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "batch", Secret: secret}},
		{"rotation with a patch", "Patch", request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "batch", Patch: label}},
		{"empty patch", "", request{Op: mutation.OpTenantDelete, Name: "acme", Patch: []byte(`{ }`)}},
		{"another tenant", "Tenant", request{Op: mutation.OpTenantDelete, Tenant: "beta", Name: "acme"}},
		{"another tenant and no change", "Tenant", request{Op: mutation.OpTenantDelete, Tenant: "acme", Name: "beta", IgnoreNotFound: true}},
		{"the same tenant", "", request{Op: mutation.OpTenantUpdate, Tenant: "acme", Name: "acme", Patch: label}},
		{"the slug in the patch", "", request{Op: mutation.OpTenantCreate, Tenant: "beta", Patch: []byte(`{"slug": "beta"}`)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.do(&request{Op: mutation.OpTenantCreate, Name: "acme"})
			w.do(&request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "batch", Patch: service})
			completed := w.complete(w.begin(&c.req))
			answer := completed.AnswerUnchanged(w.img)
			if completed.Command != nil {
				answer = w.apply(completed)
			}

			want := 0
			if c.ignored != "" {
				want = 1
			}
			if len(answer.Warnings) != want || strings.Count(answer.Note, "ignores Request."+c.ignored) != want {
				t.Errorf("warnings = %q, note = %q, want %d about %q in each", answer.Warnings, answer.Note, want, c.ignored)
			}
		})
	}
}
