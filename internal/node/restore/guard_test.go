package restore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"
	"time"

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

func TestGuardStopsAtReturningCredentialsOnceRevocationsWereEvicted(t *testing.T) {
	t.Parallel()
	deleteClient := func(w *world) { w.Write(mutation.Request{Op: mutation.OpClientDelete, Tenant: "acme", Name: "batch"}) }
	deleteTenant := func(w *world) { w.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"}) }
	for name, c := range map[string]struct {
		change  func(*world)
		evicted int
		request cluster.RestoreRequest
		want    []string // the objects in the refusal
	}{
		"a secret":                       {change: deleteClient, evicted: 1, want: []string{"client/acme/batch"}},
		"a secret and two keys":          {change: deleteTenant, evicted: 1, want: []string{"client/acme/batch", "keyset/acme", "keyset/acme"}},
		"nothing was evicted":            {change: deleteTenant},
		"one object is accepted":         {change: deleteTenant, evicted: 1, request: cluster.RestoreRequest{Accept: []string{"keyset/acme"}}, want: []string{"client/acme/batch"}},
		"all are accepted":               {change: deleteTenant, evicted: 1, request: cluster.RestoreRequest{Accept: []string{"keyset/acme", "client/acme/batch"}}},
		"a deleted tenant is accepted":   {change: deleteTenant, evicted: 1, request: cluster.RestoreRequest{Accept: []string{"tenant/acme"}}},
		"an existing tenant is accepted": {change: deleteClient, evicted: 1, request: cluster.RestoreRequest{Accept: []string{"tenant/acme"}}, want: []string{"client/acme/batch"}},
		"another tenant is accepted": {change: deleteTenant, evicted: 1, request: cluster.RestoreRequest{Accept: []string{"tenant/globex"}},
			want: []string{"client/acme/batch", "keyset/acme", "keyset/acme"}},
		"an exact restore":      {change: deleteTenant, evicted: 1, request: cluster.RestoreRequest{ReinstateRevoked: true}},
		"a recorded revocation": {change: func(w *world) { w.rotateSecret(0) }, evicted: 1},
		"the same credentials": {evicted: 1, change: func(w *world) {
			w.Write(mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "batch", Patch: json.RawMessage(`{"client_name": "Batch"}`)})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldAt(t, mutation.Level)
			archive := w.archive(t)
			c.change(w)
			w.PutSystem("system/revoked.json", map[string]int{"evicted": c.evicted})

			c.request.RequestID, c.request.GuardAccess = "r", true
			_, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), c.request, admin)
			if c.want == nil {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, store.ErrRefused)
			var named []string
			for _, f := range err.(*store.Error).Fields {
				named = append(named, f.Object)
			}
			assert.Equal(t, c.want, named)
		})
	}
}

func TestGuardAdvisesAcceptingADeletedTenantWithTooManyCredentialsToList(t *testing.T) {
	t.Parallel()
	w := newWorldAt(t, mutation.Level)
	for i := range 100 {
		w.Write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: fmt.Sprint("job", i), Seed: bytes.Repeat([]byte{byte(i)}, 32),
			Patch: json.RawMessage(`{"grant_types": ["client_credentials"]}`)})
	}
	archive := w.archive(t)
	w.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	w.PutSystem("system/revoked.json", map[string]int{"evicted": 1})

	request := cluster.RestoreRequest{RequestID: "r", GuardAccess: true}
	_, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), request, admin)
	require.ErrorIs(t, err, store.ErrRefused)
	assert.Regexp(t, "pass --accept tenant/acme$", err.(*store.Error).Hint)

	request.Accept = []string{"tenant/acme"}
	restored, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), request, admin)
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(restored.Warnings), "may have been revoked")
}

func TestGuardIgnoresAnExpiredSecretOnceRevocationsWereEvicted(t *testing.T) {
	t.Parallel()
	w := newWorldAt(t, mutation.Level)
	w.rotateSecret(time.Second)
	archive := w.archive(t)
	w.ClockOffset.Store(int64(2 * time.Second))
	w.Write(mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "batch", Secret: new(goodSecret + "2")})
	w.PutSystem("system/revoked.json", map[string]int{"evicted": 1})

	request := cluster.RestoreRequest{RequestID: "r", GuardAccess: true, DryRun: true}
	preview, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), request, admin)
	require.NoError(t, err)
	assert.NotContains(t, fmt.Sprint(preview.Refused, preview.Warnings), "may have been revoked")
}
