package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// tokenOf returns the description of a token.
func tokenOf(r *mutation.TokenRecord, now store.Time) cluster.Token {
	state, _ := r.State(now)
	return cluster.Token{
		ID:        r.ID,
		Role:      r.Role,
		Name:      r.Name,
		Tenant:    r.Tenant,
		State:     state,
		ExpiresAt: r.ExpiresAt,
		CreatedAt: r.CreatedAt,
		CreatedBy: r.CreatedBy,
		UsedAt:    r.UsedAt,
		Serial:    r.Serial,
		RevokedAt: r.RevokedAt,
		RevokedBy: r.RevokedBy,
	}
}

// mirrorTokenOf returns the description of a mirror token.
func mirrorTokenOf(r *mutation.MirrorRecord, img *store.Image, now store.Time) cluster.Token {
	scope := &cluster.MirrorScope{
		AllTenants:  r.AllTenants,
		Tenants:     append([]string{}, r.Tenants...),
		SigningKeys: r.SigningKeys,
	}
	for _, slug := range r.Tenants {
		if !r.Covers(img, slug) {
			scope.Deleted = append(scope.Deleted, slug)
		}
	}
	return cluster.Token{ID: r.ID, Role: r.Role(), Name: r.Name, State: r.State(now), ExpiresAt: r.ExpiresAt,
		CreatedAt: r.CreatedAt, CreatedBy: r.CreatedBy, RevokedAt: r.RevokedAt, RevokedBy: r.RevokedBy, Mirror: scope}
}

// changedToken converts the leader's result to the response for the client.
func (s *Server) changedToken(r *cluster.TokenAnswer, err error) (*cluster.ChangedToken, error) {
	if err != nil {
		return nil, err
	}
	token := tokenOf(&r.Record, s.now())
	if r.Mirror != nil {
		token = mirrorTokenOf(r.Mirror, s.node.Image(), s.now())
		token.Mirror.Deleted = nil // a tenant that looks deleted may just not be on this node yet
	}
	return &cluster.ChangedToken{Token: token, Index: r.Index, CA: r.CA, RaisedLevel: r.RaisedLevel}, nil
}

// createToken registers a token.
func (s *Server) createToken(ctx context.Context, by Caller, args cluster.TokenRequest) (*cluster.ChangedToken, error) {
	return s.changedToken(onLeader(ctx, s, by, peerCreateToken, args))
}

// revokeToken revokes a token.
func (s *Server) revokeToken(ctx context.Context, by Caller, args cluster.TokenRef) (*cluster.ChangedToken, error) {
	return s.changedToken(onLeader(ctx, s, by, peerRevokeToken, args))
}

func (s *Server) revokeTokenHere(ctx context.Context, by Caller, args cluster.TokenRef) (*cluster.TokenAnswer, error) {
	return s.node.RevokeToken(ctx, args.ID, by.Actor)
}

// listTokens lists the tokens of the cluster.
func (s *Server) listTokens(ctx context.Context, by Caller, args PageRequest) (*Page[cluster.Token], error) {
	img, info, err := s.image(ctx, by.Actor, args.ReadOptions)
	if err != nil {
		return nil, err
	}

	now := s.now()
	page := pageOf(args, info, func(yield func(string, cluster.Token) bool) {
		// Revoked mirror tokens stay in the state forever. Hide them from the list after the same period as
		// other tokens.
		for d := range img.ScanFrom(applier.MirrorsPrefix, max(applier.MirrorsPrefix, args.Continue)) {
			var r mutation.MirrorRecord
			if !img.System(d.Path, &r) || r.OfTrust() {
				continue
			}
			listed := r.RevokedAt == 0 || r.RevokedAt.Add(applier.TokenMemory) > now
			if args.Brief {
				r.Tenants = nil
			}
			if listed && !yield(d.Path, mirrorTokenOf(&r, img, now)) {
				return
			}
		}
		for d := range img.Scan(applier.TokensPrefix) { // these paths sort after those of mirror tokens
			var r mutation.TokenRecord
			if img.System(d.Path, &r) && !yield(d.Path, tokenOf(&r, now)) {
				return
			}
		}
	})
	SortTokens(page.Items)
	return page, nil
}

// SortTokens sorts tokens by ID.
func SortTokens(tokens []cluster.Token) {
	slices.SortFunc(tokens, func(a, b cluster.Token) int { return strings.Compare(a.ID, b.ID) })
}

// now returns the time for deciding whether a token has expired. It is the later of the local clock
// and the timestamp of the cluster's latest command, which may be ahead of the local clock.
func (s *Server) now() store.Time {
	ahead := time.Duration(s.node.Progress().AheadMS) * time.Millisecond
	return max(store.TimeOf(time.Now()), s.node.Image().Counters().Time.Add(-store.Duration(ahead)))
}
