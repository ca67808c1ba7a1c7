package restore

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// impostor claims the ID of a cluster key that it does not have.
type impostor struct {
	pki.ClusterKey
	id string
}

func (k impostor) ID() string { return k.id }

// Older clients do not check an archive's authenticity, so the leader must.
func TestRestoreRejectsAForgedArchive(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "acme")
	var forged bytes.Buffer
	if _, err := snapshot.WriteAuthenticated(&forged, w.Image(), w.Identity.ClusterID, impostor{id: w.Keys.First().ID()}); err != nil {
		t.Fatal(err)
	}
	w.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "later"})
	before := w.Image().StateDigest()

	for _, withoutKeys := range []bool{false, true} {
		_, err := w.restorer.Restore(t.Context(), bytes.NewReader(forged.Bytes()), cluster.RestoreRequest{RequestID: "r", WithoutKeys: withoutKeys}, admin)
		if !errors.Is(err, store.ErrIntegrity) || !strings.Contains(err.Error(), "forged") {
			t.Errorf("without keys %t: %v", withoutKeys, err)
		}
	}
	if w.Image().StateDigest() != before {
		t.Error("the state has changed")
	}
}
