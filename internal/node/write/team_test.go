package write

import (
	"encoding/json"
	"log/slog"
	"testing"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/reconcile"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// afterAuthorization is a node that runs a function once, after it has authorized a request.
type afterAuthorization struct {
	Node
	run func()
}

func (n *afterAuthorization) Authorize(by access.Actor, do access.Action, tenant string) error {
	err := n.Node.Authorize(by, do, tenant)
	if run := n.run; run != nil {
		n.run = nil
		run()
	}
	return err
}

func TestTeamWriteIsAuthorizedAgainAtItsCommit(t *testing.T) {
	w, leader := newWriter(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := reconcile.New(reconcile.Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: w.Gate, HasRoom: w.HasRoom})
	handOver := func(slug, owner string) {
		req := &cluster.ApplyRequest{RequestID: uuid.New().String(), Options: plan.Options{Owner: owner, TakeOver: true}}
		_, err := rc.Apply(t.Context(), req, []plan.Wanted{{Kind: "tenant", Tenant: slug, Manifest: json.RawMessage(`{}`)}}, access.Local("0"))
		require.NoError(t, err)
	}

	// createScope lets shop write to a tenant while acme is handed over.
	createScope := func(slug string, dryRun bool) error {
		handOver("acme", "shop")
		handOver("mall", "shop")
		w.Node = &afterAuthorization{leader, func() { handOver("acme", "pay") }}
		req := &mutation.Request{ID: uuid.New().String(), Op: mutation.OpScopeCreate, Tenant: slug, Name: "orders", DryRun: dryRun}
		_, err := w.Write(t.Context(), req, access.Actor{Role: access.Reader, Name: "shop-ci", Owner: "shop"})
		return err
	}
	assert.ErrorIs(t, createScope("acme", false), store.ErrDenied)
	assert.ErrorIs(t, createScope("acme", true), store.ErrDenied, "a dry run")
	assert.Nil(t, leader.Image().Get(store.ScopePath("acme", "orders")))
	assert.NoError(t, createScope("mall", false), "a write to another tenant")
}
