package status

import (
	"context"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// settleTimeout is how long a check waits for members to reach the same index, so that
// their digests can be compared.
const settleTimeout = 2 * time.Second

// Check runs the self-check on all members concurrently and compares their state digests.
func (s *Service) Check(ctx context.Context, _ local.Caller, args cluster.CheckRequest) (*cluster.CheckReport, error) {
	if err := s.CheckJoined(); err != nil {
		return nil, err
	}
	members := s.Node.Members()
	out := &cluster.CheckReport{FormatVersion: store.FormatVersion, Kind: "check_report", ClusterID: s.Node.ClusterID(),
		Repair: args.Repair, Nodes: make([]cluster.NodeCheck, len(members))}
	checks, errs := local.AskEach(members, func(m cluster.Member) (*cluster.SelfCheck, error) {
		return local.Ask(ctx, s, m, PeerCheck, args)
	})
	for i, m := range members {
		n := cluster.NodeCheck{Name: m.Name, ID: m.ID, Voter: m.Voter, Faults: []cluster.Fault{}}
		if c := checks[i]; errs[i] != nil {
			n.Reason = errs[i].Error()
		} else {
			n.Checked = c.Unchecked == ""
			n.Reason = c.Unchecked
			n.Index = c.Index
			n.StateDigest = c.StateDigest
			n.Hint = c.Hint
			n.Drift = c.Drift
			n.Faults = append(n.Faults, c.Faults...)
		}
		out.Nodes[i] = n
	}

	Compare(ctx, s, members, out.Nodes)
	return out, nil
}

func (s *Service) checkHere(ctx context.Context, _ local.Caller, args cluster.CheckRequest) (*cluster.SelfCheck, error) {
	return s.Node.Check(ctx, args.Repair), nil
}

// Compare requests every member's state digest at the same index, and adds a fault to each member
// whose digest differs from that of the majority of voters.
func Compare(ctx context.Context, s *Service, members []cluster.Member, nodes []cluster.NodeCheck) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	index := s.Node.Progress().Applied
	for _, n := range nodes { // use the highest index, because this node may be behind
		index = max(index, n.Index)
	}
	digests, errs := local.AskEach(members, func(m cluster.Member) (string, error) {
		switch {
		case nodes[slices.Index(members, m)].StateDigest == "": // the member did not respond
			return "", nil
		case m.ID == s.Node.ID():
			return s.Node.DigestAt(ctx, index, "")
		}
		return s.DigestAt(ctx, m, index, "")
	})
	for i, err := range errs {
		if err != nil {
			s.Log.Debug("cannot get a member's state digest", "name", members[i].Name, "index", index, "error", err)
		}
	}
	compareDigests(index, members, nodes, digests)
}

// digest returns the digest of this node's state at a log index.
func (s *Service) digest(ctx context.Context, _ local.Caller, args cluster.DigestRequest) (string, error) {
	return s.Node.DigestAt(ctx, args.Index, args.Own)
}

// DigestAt returns the digest of another member's state at a log index.
func (s *Service) DigestAt(ctx context.Context, m cluster.Member, index uint64, own string) (string, error) {
	return local.Call(ctx, s, m, PeerDigest, nil, cluster.DigestRequest{Index: index, Own: own})
}
