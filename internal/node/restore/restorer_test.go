package restore

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/staging"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

var admin = access.Local("0")

// world is a cluster with a tenant that has signing keys, and its restorer.
type world struct {
	*coretest.Leader
	keys     *clusterkeys.Keys
	restorer *Restorer
}

func newWorld(t *testing.T, tenant string) *world {
	t.Helper()
	w := &world{Leader: coretest.NewLeader(t)}
	log := slog.New(slog.DiscardHandler)
	w.keys = clusterkeys.New(clusterkeys.Options{Node: w, Log: log})
	w.keys.Use(w.Keys)
	w.restorer = New(Options{
		Node:        w,
		Keys:        w.keys,
		HasRoom:     func() error { return nil },
		LeastRoom:   hugeDisk,
		StagingLock: new(staging.Lock),
		Save: func(img *store.Image) (*cluster.Saved, error) {
			return &cluster.Saved{Node: "n1", Path: fmt.Sprint(img.Revision())}, nil
		},
		Release: func(*cluster.Saved, error) {},
		Clock:   w.Clock,
		Log:     log,
	})

	w.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: tenant})
	w.Write(mutation.Request{Op: mutation.OpKeyRotate, Tenant: tenant, Alg: "EdDSA"})
	return w
}

// archive returns the state as an archive.
func (w *world) archive(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := snapshot.Write(&b, w.Image(), w.Identity.ClusterID); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestRestoreReplacesTheState(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "acme")
	archive := w.archive(t)
	want := w.Image().DataDigest()
	w.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	w.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "later"})
	before := w.Image()

	// 1. A rejected restore or a dry run changes nothing.
	old := before.Revision() - 1
	if _, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "old", ExpectRevision: &old}, admin); !errors.Is(err, store.ErrConflict) {
		t.Errorf("over an older revision: %v, want a conflict", err)
	}
	reader := access.Actor{Role: access.Reader, Name: "ci"}
	if _, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "reader"}, reader); !errors.Is(err, store.ErrDenied) {
		t.Errorf("by a reader: %v, want denied", err)
	}
	dry, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "dry", DryRun: true}, admin)
	require.NoError(t, err, "a dry run")
	assert.NotEmpty(t, dry.Changes, "Changes")
	assert.Equal(t, want, dry.Digest)
	if w.Image().StateDigest() != before.StateDigest() {
		t.Error("the state has changed")
	}

	// 2. The restore is a single change, and a retry does not repeat it.
	done, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r"}, admin)
	if err != nil {
		t.Fatal(err)
	}
	restored := w.Image()
	if restored.DataDigest() != want || restored.OpenStage() != nil {
		t.Errorf("the digest is %s, want %s; stage %+v", restored.DataDigest(), want, restored.OpenStage())
	}
	again, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r"}, admin)
	require.NoError(t, err, "the same request again")
	assert.True(t, again.Replayed, "Replayed")
	assert.Equal(t, done.Revision, again.Revision, "Revision")
	if w.Image().Revision() != done.Revision {
		t.Error("the same request has changed the state twice")
	}
}

// The archive contains signing keys that this cluster cannot decrypt.
func TestRestoreFromAnotherClusterMustOmitKeys(t *testing.T) {
	t.Parallel()
	archive := newWorld(t, "globex").archive(t)
	w := newWorld(t, "acme")
	if _, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r"}, admin); !errors.Is(err, store.ErrIntegrity) {
		t.Errorf("with its keys: %v, want integrity", err)
	}

	done, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r", WithoutKeys: true}, admin)
	if err != nil {
		t.Fatal(err)
	}
	img := w.Image()
	assert.Nil(t, img.Get(store.TenantPath("acme")), "acme is not in the archive")
	assert.NotNil(t, img.Get(store.TenantPath("globex")), "globex is in the archive")
	assert.Equal(t, 1, done.NewKeys, "NewKeys")
	set, err := store.Stored[store.Keyset](img.Get(store.KeysetPath("globex")))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.keys.PrivateJWK(img, "globex", set.Keys[0].KID); err != nil {
		t.Errorf("the new signing key does not open: %v", err)
	}
}

func TestRestoreWithoutKeysWarnsIfNewKeysHaveAnotherAlgorithm(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "acme") // its keys have EdDSA, but its policy has RS256
	w.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "globex"})
	w.Write(mutation.Request{Op: mutation.OpKeyRotate, Tenant: "globex"})
	archive := w.archive(t)
	warnings := func() []string {
		result, err := w.restorer.Restore(t.Context(), bytes.NewReader(archive), cluster.RestoreRequest{RequestID: "r", WithoutKeys: true, DryRun: true}, admin)
		require.NoError(t, err)
		return result.Warnings
	}

	w.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "globex"})
	assert.Empty(t, warnings(), "acme keeps its keys, and those of globex follow its policy")

	w.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	got := warnings()
	require.Len(t, got, 1)
	assert.Contains(t, got[0], "acme: the algorithm of the active key changes from EdDSA to RS256")
}

func TestOnlyAnIdleUploadIsDroppedAsAbandoned(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "acme")
	w.PutRecord(mutation.SysStageBegin, mutation.StageBegin{Stage: "left"})
	end, err := w.restorer.StagingLock.Acquire(t.Context(), staging.Caller{Request: "r"}, lockTimeout)
	if err != nil {
		t.Fatal(err)
	}

	w.restorer.DropAbandoned()
	if w.Image().OpenStage() == nil {
		t.Fatal("the stage of a restore that is under way was dropped")
	}

	end()
	w.restorer.DropAbandoned()
	if w.Image().OpenStage() != nil {
		t.Error("the stage is still open")
	}
}

func TestRestoreAfterARekeyRelabelsLookalikes(t *testing.T) {
	t.Parallel()
	for _, withoutKeys := range []bool{false, true} {
		w := newWorld(t, "acme")
		w.Write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "web", Patch: []byte(`{
			"client_name": "<é> & co", "token_endpoint_auth_method": "private_key_jwt", "redirect_uris": ["https://a.example/cb"],
			"jwks": {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
				"x_extra": {"ciphertext": "x", "enc": "x", "key_id": "other", "nonce": "x"}}]}}`)})

		// Version 1.1.0 accepted the value under this name too.
		path := store.ClientPath("acme", "web")
		archived := bytes.Replace(w.Image().Get(path).Bytes, []byte("x_extra"), []byte("sealed"), 1)
		tx := w.Image().Begin()
		if err := tx.Load(path, archived); err != nil {
			t.Fatal(err)
		}
		img, _ := tx.Freeze(w.Image().Index, 1)
		var archive bytes.Buffer
		if err := snapshot.Write(&archive, img, w.Identity.ClusterID); err != nil {
			t.Fatal(err)
		}

		w.PutRecord(mutation.SysLevel, mutation.Raise{Level: mutation.Level})
		w.PutSystem(applier.RekeyPath, mutation.Rollover{})
		if _, err := w.restorer.Restore(t.Context(), &archive, cluster.RestoreRequest{RequestID: "r", WithoutKeys: withoutKeys}, admin); err != nil {
			t.Fatalf("Restore(WithoutKeys: %t) = %v", withoutKeys, err)
		}
		want := bytes.Replace(archived, []byte(`"other"`), []byte(`"`+w.Keys.First().ID()+`"`), 1)
		if got := w.Image().Get(path).Bytes; !bytes.Equal(got, want) {
			t.Errorf("the client is\n%s\nwant\n%s", got, want)
		}
	}
}
