package server

import (
	"context"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// request returns the recorded outcome of a request.
func (s *Server) request(ctx context.Context, by Caller, args cluster.RequestQuery) (*cluster.RequestState, error) {
	if err := store.CheckRequestID(args.ID); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}
	if err := access.Check(by.Actor, access.Read, by.Tenant); err != nil {
		return nil, err
	}

	img, info, err := s.image(ctx, by.Actor, args.Read)
	if err != nil {
		return nil, err
	}

	st := &cluster.RequestState{FormatVersion: store.FormatVersion, Kind: "request", ID: args.ID, State: cluster.RequestNotSeen, Changed: []string{}, Seen: info}
	switch r := img.Request(args.ID); {
	case r != nil && by.Tenant != "" && !s.hadSlug(ctx, img, by.Tenant, r.Revision):
		err = store.Errorf(store.CodeDenied, "%s may not read request %s: it does not belong to this tenant", by.Actor, args.ID)
	case r != nil:
		err = fillRequest(st, r, by.Actor)
	default:
		err = forgottenError(img, args.ID)
	}

	return st, err
}

// forgottenError returns an error if the request is older than the recorded ones. It
// returns nil if the id does not tell its age.
func forgottenError(img *store.Image, id string) error {
	born, ok := wire.RequestTime(id)
	counters := img.Counters()
	horizon := max(counters.Horizon, counters.Time-store.RequestMemory-1)
	if made := store.TimeOf(born); ok && made <= horizon {
		return store.Errorf(store.CodeRequestReused, "request %s was made at %s, and those made until %s are forgotten: it is unknown whether it was done", id, made, horizon).
			WithHint("look at the object; to make the change now, send it under a new request id")
	}
	return nil
}

// fillRequest adds the recorded outcome. The caller must have the right to read the
// changed objects. The record of a refused request has no objects, so it needs the
// right to read everything.
func fillRequest(s *cluster.RequestState, r *store.Record, by access.Actor) error {
	for _, name := range r.Names {
		ref, err := store.ParseRef(name)
		if err != nil {
			ref.Tenant = "" // nothing of a tenant's
		}
		if err := access.Check(by, access.Read, ref.Tenant); err != nil {
			return err
		}
	}

	if len(r.Names) == 0 {
		if err := access.Check(by, access.Read, ""); err != nil {
			return err
		}
	}
	s.State = cluster.RequestApplied
	s.Operation = r.Op
	s.Time = r.Time
	s.Index = r.Index
	s.Revision = r.Revision
	s.Changed, s.ChangedTotal = append(s.Changed, r.Names...), max(r.Total, len(r.Names))
	if r.Refusal != nil {
		s.State, s.Refusal = cluster.RequestRefused, r.Refusal
	}
	return nil
}
