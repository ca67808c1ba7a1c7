package server

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/member/fullnode"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// readIndex returns the leader's read index. The request changes nothing, so a lost response is
// CodeUnavailable, and never an unknown outcome.
func (s *Server) readIndex(ctx context.Context) (uint64, error) {
	index, err := s.checkedIndex(ctx, Caller{}, peerReadIndex)
	if errors.Is(err, store.ErrUnknown) {
		return 0, store.Errorf(store.CodeUnavailable, "%v", err)
	}
	return index, err
}

// checkedIndex calls a method that returns the leader's read index. It fails if this node is ahead of
// that index, so that no read, mirror or health check takes such a node for current.
func (s *Server) checkedIndex(ctx context.Context, by Caller, method *Method[struct{}, uint64]) (uint64, error) {
	request := func() (uint64, error) { return onLeader(ctx, s, by, method, struct{}{}) }
	if node, ok := s.node.(fullnode.AheadChecker); ok {
		return node.CheckReadIndex(request)
	}
	return request()
}

// AskReadIndex requests the leader's read index on behalf of this node.
func (s *Server) AskReadIndex(ctx context.Context) (uint64, error) { return s.readIndex(ctx) }

func (s *Server) readIndexHere(ctx context.Context, _ Caller, _ struct{}) (uint64, error) {
	return s.node.ReadIndex(ctx)
}

// image returns a state that satisfies the read options. For a linearizable read it also validates
// the caller's certificate against that state.
func (s *Server) image(ctx context.Context, by access.Actor, o cluster.ReadOptions) (*store.Image, cluster.ReadInfo, error) {
	info := cluster.ReadInfo{Node: s.node.Name()}
	stale := o.Stale || o.MinIndex > 0
	switch {
	case stale:
		if err := s.node.Readable(); err != nil {
			return nil, info, err
		}
		if err := s.catchUp(ctx, o.MinIndex); err != nil {
			return nil, info, err
		}
		info.AgeMS = s.age()
	default:
		index, err := s.readIndex(ctx)
		if err != nil {
			return nil, info, err
		}
		if err := s.catchUp(ctx, index); err != nil {
			return nil, info, err
		}
	}

	// Check the certificate only after getting img. In the opposite order, the caller's tenant could be
	// replaced in between. A stale state may not contain the certificate yet, so a stale read checks
	// only for revocation.
	img := s.node.Image()
	if !stale {
		if err := s.node.Good(by); err != nil {
			return nil, info, err
		}
	} else if by.Tenant != "" {
		if why, _ := s.node.Farewell(by.Serial, ""); why != nil {
			return nil, info, why
		}
	}
	info.Index, info.Revision = img.Index, img.Revision()
	info.Cursor = history.PointOf(img).String()
	return img, info, nil
}

// get returns one document in the form shown to users, without hashes or encrypted values.
func (s *Server) get(ctx context.Context, by Caller, args cluster.GetRequest) (*cluster.GetAnswer, error) {
	ref, err := query.RefOf(args)
	if err != nil {
		return nil, err
	}
	if err := access.Check(by.Actor, access.Read, ref.Tenant); err != nil {
		return nil, err
	}

	if args.ExecFails && access.Check(by.Actor, access.Export, ref.Tenant) == nil {
		now := time.Now()
		s.keyExecFailed.Store(&now)
	}

	img, info, err := s.image(ctx, by.Actor, args.Read)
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

// list returns a page of the documents of a kind, sorted by name.
func (s *Server) list(ctx context.Context, by Caller, a cluster.ListRequest) (*cluster.ListAnswer, error) {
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

	img, info, err := s.image(ctx, by.Actor, a.Read)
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
