package server

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// tokenOf returns the description of a token.
func tokenOf(r *mutation.TokenRecord, now store.Time) cluster.Token {
	state, _ := r.State(now)
	return cluster.Token{ID: r.ID, Role: r.Role, Name: r.Name, Tenant: r.Tenant, State: state, ExpiresAt: r.ExpiresAt, CreatedAt: r.CreatedAt,
		CreatedBy: r.CreatedBy, UsedAt: r.UsedAt, Serial: r.Serial, RevokedAt: r.RevokedAt, RevokedBy: r.RevokedBy}
}

// changedToken converts the leader's result to the response for the client.
func (s *Server) changedToken(r *cluster.TokenAnswer, err error) (*cluster.ChangedToken, error) {
	if err != nil {
		return nil, err
	}
	return &cluster.ChangedToken{Token: tokenOf(&r.Record, s.now()), Index: r.Index, CA: r.CA}, nil
}

// createToken registers a token.
func (s *Server) createToken(ctx context.Context, by Caller, args cluster.TokenRequest) (*cluster.ChangedToken, error) {
	return s.changedToken(onLeader(ctx, s, by, "Peer.CreateToken", nodeHandler(Node.CreateToken), args))
}

// revokeToken revokes an unused token.
func (s *Server) revokeToken(ctx context.Context, by Caller, args cluster.TokenRef) (*cluster.ChangedToken, error) {
	return s.changedToken(onLeader(ctx, s, by, "Peer.RevokeToken", (*Server).revokeTokenHere, args))
}

func (s *Server) revokeTokenHere(ctx context.Context, by Caller, args cluster.TokenRef) (*cluster.TokenAnswer, error) {
	return s.node.RevokeToken(ctx, args.ID, by.Actor)
}

// listTokens lists the tokens of the cluster.
func (s *Server) listTokens(ctx context.Context, by Caller, args cluster.ReadOptions) (*cluster.TokenList, error) {
	img, info, err := s.image(ctx, by.Actor, args)
	if err != nil {
		return nil, err
	}

	out := &cluster.TokenList{ReadInfo: info, Items: []cluster.Token{}}
	for d := range img.Scan(applier.TokensPrefix) {
		var r mutation.TokenRecord
		if img.System(d.Path, &r) {
			out.Items = append(out.Items, tokenOf(&r, s.now()))
		}
	}

	return out, nil
}

// now returns the time for deciding whether a token has expired. It is the later of the local clock
// and the cluster's command time, which advances only with commands but may be ahead of the clock.
func (s *Server) now() store.Time {
	ahead := time.Duration(s.node.Progress().AheadMS) * time.Millisecond
	return max(store.TimeOf(time.Now()), s.node.Image().Counters().Time.Add(-store.Duration(ahead)))
}
