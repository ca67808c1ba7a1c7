package server

import (
	"context"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// trustNode is a [Node] that supports trusts. All its methods are leader only.
type trustNode interface {
	CreateTrust(context.Context, mutation.Trust, access.Actor) (*cluster.ChangedTrust, error)
	DeleteTrust(context.Context, cluster.TrustRef, access.Actor) (*cluster.ChangedTrust, error)
	TestTrust(context.Context, cluster.TrustTestRequest, access.Actor) (*cluster.TrustTest, error)
	Login(context.Context, cluster.LoginRequest, access.Actor) (*cluster.LoginAnswer, error)
}

// trustHandler adapts a method of trustNode to a [Handler].
func trustHandler[A, R any](do func(trustNode, context.Context, A, access.Actor) (R, error)) Handler[A, R] {
	return func(s *Server, ctx context.Context, by Caller, args A) (r R, err error) {
		node, ok := s.node.(trustNode)
		if !ok {
			return r, store.Errorf(store.CodeRefused, "node %q does not support trusts", s.node.Name())
		}
		return do(node, ctx, args, by.Actor)
	}
}

// onTrustLeader is like onLeader, and explains the error if the leader does not support trusts.
func onTrustLeader[A, R any](ctx context.Context, s *Server, by Caller, method string, here Handler[A, R], args A) (R, error) {
	r, err := onLeader(ctx, s, by, method, here, args)
	if wire.IsUnknownMethod(err, method) {
		err = store.Errorf(store.CodeRefused, "the leader runs an earlier version of cpctl that does not support trusts").
			WithHint("upgrade every node first; see: cpctl cluster status")
	}
	return r, err
}

// trustCall returns the rows of a call that the leader handles with a method of trustNode.
func trustCall[A, R any](name string, may right, do func(trustNode, context.Context, A, access.Actor) (R, error), record func(*A) audit.Event) map[string]Call {
	here := trustHandler(do)
	forward := func(s *Server, ctx context.Context, by Caller, args A) (R, error) {
		return onTrustLeader(ctx, s, by, nodes+"."+name, here, args)
	}
	return leaderAfter(name, may, forward, here, record)
}

// listTrusts returns one trust, or a page of all trusts.
func (s *Server) listTrusts(ctx context.Context, by Caller, args cluster.TrustsRequest) (*cluster.TrustList, error) {
	img, info, err := s.image(ctx, by.Actor, args.Read)
	if err != nil {
		return nil, err
	}
	var found mutation.Found
	img.System(applier.ClusterPath, &found)
	list := &cluster.TrustList{ReadInfo: info, Items: []mutation.TrustRecord{}, Fingerprints: pki.FormatFingerprints(found.CA, found.NextCA)}

	if args.Name != "" {
		list.Items = make([]mutation.TrustRecord, 1)
		if !img.System(applier.TrustPath(args.Name), &list.Items[0]) {
			return nil, applier.UnknownTrust(args.Name)
		}
		return list, nil
	}

	size := 0
	for doc := range img.ScanFrom(applier.TrustsPrefix, applier.TrustsPrefix+args.Continue) {
		if size += len(doc.Bytes); size > wire.PageBytes && len(list.Items) > 0 {
			list.Continue = strings.TrimPrefix(doc.Path, applier.TrustsPrefix)
			break
		}
		var t mutation.TrustRecord
		if img.System(doc.Path, &t) {
			list.Items = append(list.Items, t)
		}
	}
	return list, nil
}

func createTrustEvent(t *mutation.Trust) audit.Event {
	holder := access.Actor{Role: access.Role(t.Role), Name: t.Name, Tenant: t.Tenant}.String()
	if m := t.Mirror; m != nil {
		holder += describeMirrorScope(&cluster.MirrorScope{AllTenants: m.AllTenants, Tenants: m.Tenants, SigningKeys: m.SigningKeys})
	}
	message := fmt.Sprintf("for %s, issuer %s", holder, t.Issuer)
	for _, c := range t.Claims {
		message += ", " + c.Name + "=" + c.Value
	}
	return audit.Event{Type: "trust.create", Target: "trust/" + t.Name, Message: message}
}

func deleteTrustEvent(ref *cluster.TrustRef) audit.Event {
	return audit.Event{Type: "trust.delete", Target: "trust/" + ref.Name}
}
