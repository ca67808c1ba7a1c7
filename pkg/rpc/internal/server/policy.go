package server

import (
	"context"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// policyNode is a [Node] that supports the cluster's policy.
type policyNode interface {
	Policy(context.Context, cluster.PolicyRequest, access.Actor) (*cluster.PolicyAnswer, error) // leader only
}

// policy forwards a request about the cluster's policy to the leader.
func (s *Server) policy(ctx context.Context, by Caller, args cluster.PolicyRequest) (*cluster.PolicyAnswer, error) {
	r, err := onLeader(ctx, s, by, "Peer.Policy", (*Server).policyHere, args)
	if wire.IsUnknownMethod(err, "Peer.Policy") {
		return nil, store.Errorf(store.CodeRefused, "the leader runs an earlier version of cpctl that cannot restrict who imports signing keys, so operators can still import them").
			WithHint("upgrade every node first; see: cpctl cluster status")
	}
	return r, err
}

// policyHere reads or changes the cluster's policy on the leader.
func (s *Server) policyHere(ctx context.Context, by Caller, args cluster.PolicyRequest) (*cluster.PolicyAnswer, error) {
	node, ok := s.node.(policyNode)
	if !ok {
		return nil, store.Errorf(store.CodeRefused, "node %q does not support a cluster policy", s.node.Name())
	}
	return node.Policy(ctx, args, by.Actor)
}

func policyEvent(a *cluster.PolicyRequest) audit.Event {
	if a.Set == nil {
		return audit.Event{}
	}
	return audit.Event{Type: "policy.set", Target: "cluster", RequestID: a.RequestID, Message: "key_import " + a.Set.KeyImport}
}
