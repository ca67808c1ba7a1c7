package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/node/staging"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// The apply writes only the client, so the applier does not notice that the tenant has changed.
func TestGuardAccessSeesARestrictionAddedAfterThePlan(t *testing.T) {
	leader := coretest.NewLeader(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: new(propose.WriterGate), StagingLock: new(staging.Lock), HasRoom: func() error { return nil }})
	leader.PutRecord(mutation.SysLevel, mutation.Raise{Level: mutation.Level})
	leader.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme", Patch: json.RawMessage(`{"login": {"upstream": "corp", "allow": [{"groups": "eng"}]}}`)})

	apply := func(audience string, planned func([]plan.Object)) error {
		manifest := `{"token_endpoint_auth_method": "none", "redirect_uris": ["https://a.example/cb"], "audience": ["` + audience + `"]}`
		req := &cluster.ApplyRequest{RequestID: uuid.New().String(), Options: plan.Options{Owner: "default"}, GuardAccess: true, Planned: planned}
		_, err := rc.Apply(t.Context(), req, []plan.Wanted{{Kind: "client", Tenant: "acme", Name: "web", Manifest: json.RawMessage(manifest)}}, access.Local("0"))
		return err
	}
	if err := apply("ledger", nil); err != nil {
		t.Fatal(err)
	}
	before := leader.Image().Get(store.ClientPath("acme", "web"))

	restrict := func([]plan.Object) {
		leader.Write(mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(`{"login": {"restrict": [{"resource": "ledger", "allow": []}]}}`)})
	}
	if err := apply("books", restrict); !errors.Is(err, store.ErrRefused) {
		t.Errorf("got %v, want a refusal", err)
	}
	if leader.Image().Get(before.Path) != before {
		t.Error("the client was changed")
	}
}

func TestGuardedApplyWaitsOnlyForWritersOfItsTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := coretest.NewLeader(t)
		log := slog.New(slog.DiscardHandler)
		keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
		keys.Use(leader.Keys)
		gate := new(propose.WriterGate)
		rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: gate, StagingLock: new(staging.Lock), HasRoom: func() error { return nil }})

		apply := func(slug string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			req := &cluster.ApplyRequest{RequestID: uuid.New().String(), Options: plan.Options{Owner: "default"}, GuardAccess: true}
			_, err := rc.Apply(ctx, req, []plan.Wanted{{Kind: "tenant", Tenant: slug, Manifest: json.RawMessage("{}")}}, access.Local("0"))
			return err
		}
		gate.Pass(t.Context(), propose.Claim{Shared: []string{propose.TenantKey("acme")}}, func(context.Context) propose.Outcome {
			assert.NoError(t, apply("globex"))
			assert.ErrorIs(t, apply("acme"), store.ErrUnavailable)
			return propose.Outcome{}
		})
	})
}
