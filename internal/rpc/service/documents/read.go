package documents

import (
	"context"
	"iter"
	"time"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Get returns one document in the form shown to users, without hashes or encrypted values.
func (s *Service) Get(ctx context.Context, by local.Caller, args cluster.GetRequest) (*cluster.GetAnswer, error) {
	ref, err := query.RefOf(args)
	if err != nil {
		return nil, err
	}
	if err := access.Check(by.Actor, access.Read, ref.Tenant); err != nil {
		return nil, err
	}

	if args.ExecFails && access.Check(by.Actor, access.Export, ref.Tenant) == nil {
		now := time.Now()
		s.KeyExecFailed.Store(&now)
	}

	img, info, err := s.ReadState(ctx, by.Actor, args.Read)
	if err != nil {
		return nil, err
	}
	r, err := query.Get(img, ref, args.Read)
	if err != nil {
		return nil, err
	}
	r.ReadInfo = info
	return r, nil
}

// List returns a page of the documents of a kind, sorted by name.
func (s *Service) List(ctx context.Context, by local.Caller, a cluster.ListRequest) (*cluster.ListAnswer, error) {
	if err := query.CheckList(a); err != nil {
		return nil, err
	}
	if a.Kind == kinds.Tenant {
		a.Tenant = "" // listing tenants requires permission to read all of them
		if err := mayListTenants(by.Actor); err != nil {
			return nil, err
		}
	}
	if err := access.Check(by.Actor, access.Read, a.Tenant); err != nil {
		return nil, err
	}

	img, info, err := s.ReadState(ctx, by.Actor, a.Read)
	if err != nil {
		return nil, err
	}
	r, err := query.List(img, a, wire.PageBytes)
	if err != nil {
		return nil, err
	}
	r.ReadInfo = info
	return r, nil
}

// mayListTenants returns a more helpful error than [access.Check] for a caller who is bound to a
// tenant. It never rejects a caller that access.Check allows.
func mayListTenants(by access.Actor) error {
	if by.Tenant == "" {
		return nil
	}
	onlyOwnTenant := access.Check(by, access.Read, by.Tenant) == nil && access.Check(by, access.Read, "") != nil
	if !onlyOwnTenant {
		return nil // access.Check decides
	}
	return store.Errorf(store.CodeDenied, "%s may not list all tenants: it is bound to tenant %q", by, by.Tenant).
		WithHint("see: cpctl tenant get %s", store.ShellWord(by.Tenant))
}

func (s *Service) State(ctx context.Context, by access.Actor,
	a *cluster.StateRequest) (iter.Seq2[cluster.StateItem, error], wire.StreamReply, error) {
	var none wire.StreamReply
	if a == nil {
		return nil, none, store.Errorf(store.CodeInvalid, "invalid request: the read arguments are missing")
	}
	if err := query.CheckState(*a); err != nil {
		return nil, none, err
	}

	if len(a.Tenants) == 0 {
		if err := mayListTenants(by); err != nil {
			return nil, none, err
		}
		if err := access.Check(by, access.Read, ""); err != nil {
			return nil, none, err
		}
	}
	for _, slug := range a.Tenants {
		if err := access.Check(by, access.Read, slug); err != nil {
			return nil, none, err
		}
	}

	img, info, err := s.ReadState(ctx, by, a.Read)
	if err != nil {
		return nil, none, err
	}
	documents, err := query.State(img, *a)
	return documents, wire.StreamReply{Read: &info, Omitted: query.Omitted(img, *a)}, err
}
