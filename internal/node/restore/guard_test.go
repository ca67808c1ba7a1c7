package restore

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestGuardLiftsOnlyTheConfirmedLockouts(t *testing.T) {
	t.Parallel()
	const suspend, relabel = `{"state": "suspended"}`, `{"labels": {"a": "b"}}`
	for name, c := range map[string]struct {
		afterPrompt, duringUpload string // patches of the tenant
		want                      error
	}{
		"no other change":             {},
		"a label after the prompt":    {afterPrompt: relabel},
		"a label during the upload":   {duringUpload: relabel},
		"a lockout after the prompt":  {afterPrompt: suspend, want: store.ErrRefused},
		"a lockout during the upload": {duringUpload: suspend, want: store.ErrRefused},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldAt(t, mutation.Level)
			update := func(patch string) {
				if patch != "" {
					w.Write(mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(patch)})
					w.Write(mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "batch", Patch: json.RawMessage(relabel)})
				}
			}
			archive := w.archive(t)
			w.Write(mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "batch", Patch: json.RawMessage(`{"enabled": false}`)})
			preview, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r", GuardAccess: true, DryRun: true}, admin)
			require.NoError(t, err)
			require.NotNil(t, preview.Refused)

			update(c.afterPrompt)
			w.restorer.Save = func(*store.Image) (*cluster.Saved, error) { // between the comparison and the upload
				update(c.duringUpload)
				return nil, nil
			}
			_, err = w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r", GuardAccess: true, Confirmed: preview.Lockouts}, admin)
			assert.ErrorIs(t, err, c.want)
			client, err := store.Stored[store.Client](w.Image().Get(store.ClientPath("acme", "batch")))
			require.NoError(t, err)
			assert.Equal(t, c.want == nil, client.Enabled, "enabled")
		})
	}
}
