package reconcile

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/slowhash"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// A reader may run a dry run. If that revealed whether a secret matches, the reader
// could guess secrets.
func TestDryRunWithASecretIsDeniedToReaders(t *testing.T) {
	leader := coretest.NewLeader(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log})
	wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(`{}`)},
		{Kind: "client", Tenant: "acme", Name: "api", Manifest: json.RawMessage(`{"grant_types":["client_credentials"]}`)}}
	ask := func() error {
		req := &cluster.ApplyRequest{RequestID: uuid.New().String(), DryRun: true, Options: plan.Options{Owner: "default"}}
		_, err := rc.Apply(t.Context(), req, wanted, access.Actor{Role: access.Reader, Name: "ci"})
		return err
	}

	if err := ask(); err != nil {
		t.Errorf("a difference: %v", err)
	}
	guess := "a secret that is guessed"
	wanted[1].Secret = &guess
	if err := ask(); !errors.Is(err, store.ErrDenied) {
		t.Errorf("with a secret: %v, want denied", err)
	}
}

// Slow hashing dominates the time of an apply, so each secret is hashed only once,
// even across failures and retries.
func TestApplyHashesEachSecretOnce(t *testing.T) {
	const clients, hashesAtOnce = 40, 2
	leader := coretest.NewLeader(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: new(propose.WriterGate), Hashes: slowhash.New(hashesAtOnce), HasRoom: func() error { return nil }})

	var hashed, verified atomic.Int32
	after := func(int32) {}
	rc.hashes.hash = func(secret string, _ [16]byte) string {
		after(hashed.Add(1))
		return "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$" + base64.RawStdEncoding.EncodeToString([]byte(fmt.Sprintf("%16.16s", secret)))
	}
	rc.hashes.verify = func(string, string) bool { verified.Add(1); return true }

	wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(`{}`)}}
	for i := range clients {
		secret := fmt.Sprintf("%02d is a secret of a person", i)
		wanted = append(wanted, plan.Wanted{Kind: "client", Tenant: "acme", Name: fmt.Sprint("app-", i), Secret: &secret, Manifest: json.RawMessage(`{"grant_types":["client_credentials"]}`)})
	}
	apply := func(ctx context.Context) (*cluster.Applied, error) {
		return rc.Apply(ctx, &cluster.ApplyRequest{RequestID: uuid.New().String(), Options: plan.Options{Owner: "default"}}, wanted, access.Local("0"))
	}

	// 1. Hashing does not start if the disks are full, and stops if the caller cancels.
	rc.HasRoom = func() error { return store.Errorf(store.CodeUnavailable, "too little disk space") }
	if _, err := apply(t.Context()); !errors.Is(err, store.ErrUnavailable) || hashed.Load() != 0 {
		t.Errorf("%d secrets were hashed for a change that no disk has room for, and the error is %v", hashed.Load(), err)
	}
	rc.HasRoom = func() error { return nil }
	ctx, leave := context.WithCancel(t.Context())
	after = func(n int32) {
		if n == clients/2 {
			leave()
		}
	}
	_, err := apply(ctx)
	if n := hashed.Load(); !errors.Is(err, store.ErrUnavailable) || int(n) > clients/2+hashesAtOnce {
		t.Fatalf("%d secrets were hashed for a caller that went after %d, and the error is %v", n, clients/2, err)
	}

	// 2. The first retry reuses the hashes. The second finds nothing to change.
	for _, want := range []cluster.Applied{{Created: clients + 1}, {Unchanged: clients + 1}} {
		got, err := apply(t.Context())
		require.NoError(t, err)
		require.Equal(t, want.Created, got.Created, "Created")
		require.Zero(t, got.Updated, "Updated")
		require.Equal(t, want.Unchanged, got.Unchanged, "Unchanged")
		require.Equal(t, int32(clients), hashed.Load(), "one hash for each client")
		require.Zero(t, verified.Load(), "verified hashes")
	}

	// 3. A secret that was imported as a hash has no fingerprint, so it is verified
	// against that hash, once.
	typed := "a secret that was typed"
	patch := json.RawMessage(`{"grant_types":["client_credentials"]}`)
	wanted = append(wanted, plan.Wanted{Kind: "client", Tenant: "acme", Name: "typed", SecretHashes: []string{pki.HashImported(typed, [16]byte{1})}, Manifest: patch})
	if _, err := apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	wanted[len(wanted)-1] = plan.Wanted{Kind: "client", Tenant: "acme", Name: "typed", Secret: &typed, Manifest: patch}
	for range 2 {
		_, err := apply(t.Context())
		assert.NoError(t, err)
		assert.Equal(t, int32(clients), hashed.Load(), "no further hash")
		assert.Equal(t, int32(1), verified.Load(), "verified hashes")
	}
}

// The size limit for a client also counts the list of managed fields that apply
// stores with it.
func TestApplyRejectsAnOversizedClientUpFront(t *testing.T) {
	leader := coretest.NewLeader(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: new(propose.WriterGate), HasRoom: func() error { return nil }})

	settings := map[string]int{}
	for i := range 2000 {
		settings[fmt.Sprintf("option_number_%05d", i)] = 1
	}
	manifest, err := json.Marshal(map[string]any{"token_endpoint_auth_method": "none", "redirect_uris": []string{"https://a.example/cb"}, "settings": settings})
	if err != nil {
		t.Fatal(err)
	}
	wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(`{}`)}, {Kind: "client", Tenant: "acme", Name: "big", Manifest: manifest}}
	for _, dry := range []bool{true, false} {
		_, err := rc.Apply(t.Context(), &cluster.ApplyRequest{RequestID: uuid.New().String(), DryRun: dry, Options: plan.Options{Owner: "default"}}, wanted, access.Local("0"))
		var refusal *store.Error
		if !assert.ErrorAs(t, err, &refusal, "dry run %t", dry) {
			continue
		}
		assert.Equal(t, store.CodeInvalid, refusal.Code, "dry run %t", dry)
		if assert.Len(t, refusal.Fields, 1, "dry run %t", dry) {
			assert.Equal(t, "client/acme/big", refusal.Fields[0].Object, "dry run %t", dry)
		}
	}
	if leader.Image().Get(store.TenantPath("acme")) != nil {
		t.Error("a part of it took effect")
	}
}

// An outdated manifest must not restore a secret that was revoked.
func TestApplyRemembersTheSecretsItRevokes(t *testing.T) {
	leader := coretest.NewLeader(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: new(propose.WriterGate), HasRoom: func() error { return nil }})

	secret := "a-secret-of-more-than-sixteen-bytes"
	apply := func(secret *string, client string) error {
		wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(`{}`)}, {Kind: "client", Tenant: "acme", Name: "web", Secret: secret, Manifest: json.RawMessage(client)}}
		_, err := rc.Apply(t.Context(), &cluster.ApplyRequest{RequestID: uuid.New().String(), Options: plan.Options{Owner: "default"}}, wanted, access.Local("0"))
		return err
	}
	confidential := `{"grant_types":["client_credentials"]}`
	if err := apply(&secret, confidential); err != nil {
		t.Fatal(err)
	}
	if err := apply(nil, `{"grant_types":["client_credentials"],"token_endpoint_auth_method":"private_key_jwt","jwks_uri":"https://a.example/keys"}`); err != nil {
		t.Fatal(err)
	}
	if err := apply(&secret, confidential); !errors.Is(err, store.ErrInvalid) {
		t.Errorf("reapplying the revoked secret: %v", err)
	}
}

func TestPartialRestoreReportsForgottenRevocations(t *testing.T) {
	rc, leader := newRacingReconciler(t)
	leader.PutSystem("system/revoked.json", map[string]int{"evicted": 7})
	img := leader.Image()
	wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: img.Get(store.TenantPath("acme")).Bytes, Archived: &plan.Archived{TenantUID: img.TenantUID("acme")}}}
	req := &cluster.ApplyRequest{RequestID: uuid.New().String(), DryRun: true, Restore: true, Options: plan.Options{Owner: "restore"}}
	if got, err := rc.Apply(t.Context(), req, wanted, access.Local("0")); err != nil || got.RevocationsEvicted != 7 {
		t.Errorf("got %+v, %v; want 7 evicted revocations", got, err)
	}
}

func TestPartialRestoreStopsAtASecretOnceRevocationsWereEvicted(t *testing.T) {
	rc, leader := newRacingReconciler(t)
	leader.Write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "job", Seed: make([]byte, 32), Patch: json.RawMessage(`{"grant_types": ["client_credentials"]}`)})
	img := leader.Image()
	wanted := []plan.Wanted{{Kind: "client", Tenant: "acme", Name: "job", Manifest: img.Get(store.ClientPath("acme", "job")).Bytes, Archived: &plan.Archived{TenantUID: img.TenantUID("acme")}}}
	leader.Write(mutation.Request{Op: mutation.OpClientDelete, Tenant: "acme", Name: "job"})
	check := func(accept ...string) *store.Error {
		req := &cluster.ApplyRequest{RequestID: "r", DryRun: true, Check: true, Restore: true, GuardAccess: true, Accept: accept, Options: plan.Options{Owner: "restore"}}
		preview, err := rc.Apply(t.Context(), req, wanted, access.Local("0"))
		require.NoError(t, err)
		return preview.Refused
	}

	assert.Nil(t, check(), "before the first eviction")
	leader.PutSystem("system/revoked.json", map[string]int{"evicted": 7})
	require.NotNil(t, check())
	assert.Contains(t, check().Hint, "--accept client/acme/job")
	assert.Nil(t, check("client/acme/job"))
	assert.NotNil(t, check("tenant/acme"), "an existing tenant covers no credentials")

	wanted = append(wanted, plan.Wanted{Kind: "tenant", Tenant: "acme", Manifest: img.Get(store.TenantPath("acme")).Bytes, Archived: wanted[0].Archived})
	leader.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	assert.NotNil(t, check(), "with the deleted tenant")
	assert.Nil(t, check("tenant/acme"), "a deleted tenant covers its credentials")
}

func TestPruneAdvisesDetachingOnlyForSelfRegisteredClients(t *testing.T) {
	rc, leader := newRacingReconciler(t)
	tenant := plan.Wanted{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(`{}`)}
	apply := func(wanted ...plan.Wanted) error {
		req := &cluster.ApplyRequest{RequestID: uuid.New().String(), MaxDeletes: -1, Options: plan.Options{Owner: "default", Prune: true}}
		_, err := rc.Apply(t.Context(), req, wanted, access.Local("0"))
		return err
	}
	hint := func() string {
		err := apply(tenant)
		require.ErrorIs(t, err, store.ErrRefused)
		return err.(*store.Error).Hint
	}
	require.NoError(t, apply(tenant, ordersScope(`{}`)[0]))
	leader.Write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web", Seed: make([]byte, 32),
		Patch: json.RawMessage(`{"redirect_uris": ["https://web.example/cb"], "scopes": ["orders"]}`)})
	assert.Empty(t, hint(), "for an operator's client")

	path := store.ClientPath("acme", "web")
	client, err := store.Stored[store.Client](leader.Image().Get(path))
	require.NoError(t, err)
	base := client.Revision
	client.Registered, client.CreateRevision, client.Revision = true, 0, 0
	leader.Put(mutation.Mutation{Kind: mutation.ClientUpdate, Tenant: "acme", Name: "web", Base: base, Payload: store.Encode(client)})
	assert.Contains(t, hint(), "cpctl scope delete scope/acme/orders --mode detach")
}

func TestEmptyApplyIsDeniedToReaders(t *testing.T) {
	rc, _ := newRacingReconciler(t)
	for dryRun, want := range map[bool]error{true: nil, false: store.ErrDenied} {
		req := &cluster.ApplyRequest{RequestID: uuid.New().String(), DryRun: dryRun, Options: plan.Options{Owner: "default"}}
		if _, err := rc.Apply(t.Context(), req, nil, access.Actor{Role: access.Reader, Name: "ci", Tenant: "acme"}); !errors.Is(err, want) {
			t.Errorf("dry run %t: got %v, want %v", dryRun, err, want)
		}
	}
}
