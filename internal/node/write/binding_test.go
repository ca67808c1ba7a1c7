package write

import (
	"context"
	"errors"
	"testing"
	"uuid"

	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// replacingLeader replaces the tenant acme just before each proposal.
type replacingLeader struct{ *coretest.Leader }

func (l replacingLeader) Propose(ctx context.Context, build func(store.Time) (*mutation.Command, error)) propose.Outcome {
	l.Write(mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	l.Write(*tenantNamed("acme"))
	return l.Leader.Propose(ctx, build)
}

func TestTenantOperatorCannotWriteToARecreatedTenant(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.Node = replacingLeader{c.leader}

	req := &mutation.Request{ID: uuid.New().String(), Op: mutation.OpScopeCreate, Tenant: "acme", Name: "orders"}
	_, err := c.Write(t.Context(), req, access.Actor{Role: access.Operator, Name: "ana", Tenant: "acme"})
	if !errors.Is(err, store.ErrDenied) || c.leader.Image().Get(store.ScopePath("acme", "orders")) != nil {
		t.Errorf("write: %v, want denied and no scope in the new tenant", err)
	}
}
