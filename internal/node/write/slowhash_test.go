package write

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestSecretHashingAndRSAKeyGenerationAreQueued(t *testing.T) {
	w := newWorld(t)
	machine := json.RawMessage(`{"grant_types":["client_credentials"]}`)
	chosen := "chosen by a person"
	w.must(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	w.must(&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "old", Patch: machine})
	slow := []mutation.Request{
		{ID: "create", Op: mutation.OpClientCreate, Tenant: "acme", Name: "new", Patch: machine, Secret: &chosen},
		{ID: "preview", Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "old", Secret: &chosen, DryRun: true},
		{ID: "rsa", Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "RS256"},
	}

	w.Hashes.Run(t.Context(), "globex", "", func() {
		for _, req := range slow {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			if _, err := w.Write(ctx, &req, access.Local("0")); !errors.Is(err, store.ErrUnavailable) || ctx.Err() == nil {
				t.Errorf("%s did not wait for the queue: %v", req.ID, err)
			}
			cancel()
		}
		w.must(&mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "old", DryRun: true}) // a generated secret needs no slow hash
	})
	for _, req := range slow {
		w.must(&req)
	}
}
