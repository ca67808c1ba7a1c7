package documents

import (
	"context"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Request returns the recorded outcome of a request.
func (s *Service) Request(ctx context.Context, by local.Caller, args cluster.RequestQuery) (*cluster.RequestState, error) {
	if err := store.CheckRequestID(args.ID); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}
	if err := access.Check(by.Actor, access.Read, by.Tenant); err != nil {
		return nil, err
	}

	img, info, err := s.ReadState(ctx, by.Actor, args.Read)
	if err != nil {
		return nil, err
	}

	st := &cluster.RequestState{
		FormatVersion: store.FormatVersion,
		Kind:          "request",
		ID:            args.ID,
		State:         cluster.RequestNotSeen,
		Changed:       []string{},
		Seen:          info,
	}
	mayRead := func(r *store.Record) bool {
		if by.Tenant == "" {
			return true
		}
		return changedOnly(r, by.Tenant) && s.HadSlug(ctx, img, by.Tenant, r.Revision)
	}
	switch r := img.Request(args.ID); {
	case r != nil && !mayRead(r):
		err = store.Errorf(store.CodeDenied, "%s may not read request %s: it does not belong to this tenant",
			by.Actor, args.ID)
	case r != nil:
		fillRequest(st, r)
	default:
		err = expiredRequestError(img, args.ID)
	}

	return st, err
}

// expiredRequestError returns an error if the request is so old that its record would have expired. It
// returns nil if the ID contains no timestamp.
func expiredRequestError(img *store.Image, id string) error {
	createdAt, ok := wire.RequestTime(id)
	counters := img.Counters()
	horizon := max(counters.Horizon, counters.Time-store.RequestMemory-1)
	if created := store.TimeOf(createdAt); ok && created <= horizon {
		return store.Errorf(store.CodeRequestReused,
			"the outcome of request %s is unknown: it was created at %s, and the records of requests created up to %s have expired",
			id, created, horizon).
			WithHint("check the object; to make the change now, use a new request ID")
	}
	return nil
}

// changedOnly reports whether a request changed objects of the given tenant and of no other. The record
// of a rejected request names no objects, so it belongs to no tenant.
func changedOnly(r *store.Record, tenant string) bool {
	for _, name := range r.Names {
		if ref, err := store.ParseRef(name); err != nil || ref.Tenant != tenant {
			return false
		}
	}
	return len(r.Names) > 0
}

// fillRequest copies the recorded outcome of a request into s.
func fillRequest(s *cluster.RequestState, r *store.Record) {
	s.State = cluster.RequestApplied
	s.Operation = r.Op
	s.Time = r.Time
	s.Index = r.Index
	s.Revision = r.Revision
	s.Changed, s.ChangedTotal = append(s.Changed, r.Names...), max(r.Total, len(r.Names))
	if r.Refusal != nil {
		s.State, s.Refusal = cluster.RequestRefused, r.Refusal
	}
}
