package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// enrol issues the certificate for a new node and returns it with the cluster key. It is available
// only on the Unix socket. Over the network, even an admin needs a join token.
func (s *Server) enrol(ctx context.Context, by Caller, args cluster.EnrolRequest) (*cluster.Enrolment, error) {
	if by.Source != access.Unix {
		return nil, store.Errorf(store.CodeDenied,
			"%s is not using a node's Unix socket: adding a node over the network requires a join token", by).
			WithHint("create a join token: cpctl token create --role node --name NAME --out FILE")
	}
	args.Token, args.Secret = "", nil // tokens are accepted only over ProtocolEnrol
	return onLeader(ctx, s, by, peerEnrol, args)
}

// admitHere makes an enrolled node a member, or changes the address of a member.
func (s *Server) admitHere(ctx context.Context, _ Caller, args cluster.AdmitRequest) (struct{}, error) {
	return struct{}{}, s.node.Admit(ctx, args)
}

// join makes the calling node a member. That node does not know the leader yet, so this
// node forwards the call.
func (s *Server) join(ctx context.Context, by Caller, args cluster.AdmitRequest) (struct{}, error) {
	if args.NodeID != by.Conn.NodeID {
		return struct{}{}, store.Errorf(store.CodeDenied, "%s may not join on behalf of another node (%s)",
			by.Conn.By, args.NodeID)
	}
	return onLeader(ctx, s, by, ClusterAdmit.peer, args)
}

// isJoining reports whether this node's log ends before its admission. A removed node is not listed
// either, but has a readable state.
func (s *Server) isJoining() bool {
	members := s.node.Members()
	listed := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == s.node.ID() })
	return len(members) == 0 || (!listed && s.node.Readable() != nil)
}

// checkJoined must precede a response that claims to cover all members. A joining node knows only
// those of some time in the past.
func (s *Server) checkJoined() error {
	switch {
	case !s.isJoining():
		return nil
	case s.node.SinceContact() < 0:
		return s.noLeaderError()
	}
	return store.Errorf(store.CodeUnavailable, "node %q is joining the cluster, and does not know all members yet", s.node.Name())
}

// remove removes a member from the cluster.
func (s *Server) remove(ctx context.Context, by Caller, args cluster.RemoveRequest) (*cluster.RemoveAnswer, error) {
	args.Left = false // callers may not set Left; only Server.leave does
	missing := s.handOverAuditLog(ctx, by, args.Name)
	r, err := s.removeMember(ctx, by, args)
	if err == nil {
		r.AuditLogMissing = missing
	}
	return r, err
}

func (s *Server) removeMember(ctx context.Context, by Caller, args cluster.RemoveRequest) (*cluster.RemoveAnswer, error) {
	r, err := onLeader(ctx, s, by, peerRemove, args)
	var goodbye *wire.Goodbye
	if !errors.As(err, &goodbye) || !goodbye.Removed {
		return r, err
	}
	if args.Name == s.node.Name() || args.Name == s.node.ID() { // this node was removed before the response arrived
		return &cluster.RemoveAnswer{Removed: cluster.MemberName{Name: s.node.Name(), ID: s.node.ID()}}, nil
	}
	return nil, store.Errorf(store.CodeDenied,
		"nothing was changed: node %q, which received the request, is no longer a member: %s",
		s.node.Name(), goodbye.Err.Message).
		WithHint("try another node with --server; see: cpctl cluster members")
}

func (s *Server) removeHere(ctx context.Context, by Caller, args cluster.RemoveRequest) (*cluster.RemoveAnswer, error) {
	r, err := s.node.Remove(ctx, args, by.Actor)
	if err != nil {
		return nil, err
	}
	answer := &cluster.RemoveAnswer{
		Removed: memberName(r.Gone),
		Votes:   &cluster.Votes{Voters: r.Voters, CanLose: r.CanLose},
	}
	s.recordSelfRemoval(by, args, answer)
	return answer, nil
}

// memberName returns the name, id and address of a member.
func memberName(m cluster.Member) cluster.MemberName {
	return cluster.MemberName{Name: m.Name, ID: m.ID, Address: m.Address}
}

// roster lists the members.
func (s *Server) roster(ctx context.Context, _ Caller, _ struct{}) (*cluster.Roster, error) {
	index, err := s.readIndex(ctx)
	if err == nil {
		err = s.catchUp(ctx, index)
	}
	if err != nil {
		return nil, err
	}

	// Read the time of the latest removal decision before reading the member list, so that the time
	// is never newer than the list.
	decided := lastDecided(s.node.Image())
	members, index := s.node.Roster()
	return &cluster.Roster{Index: index, Decided: decided, Members: members}, nil
}

// maxAddressAge is how long after its last contact with a leader a node still reports addresses.
const maxAddressAge = 5 * time.Second

// addresses returns the addresses of the members, which clients store as fallbacks. It does not wait
// for the leader. A node that is cut off refuses, so that its outdated list replaces no newer one.
func (s *Server) addresses(context.Context, Caller, struct{}) ([]string, error) {
	if age := s.node.SinceContact(); age < 0 || age > maxAddressAge {
		return nil, store.Errorf(store.CodeUnavailable, "this node has had no recent contact with a leader")
	}
	if err := s.checkJoined(); err != nil {
		return nil, err
	}

	var all []string
	for _, m := range s.node.Members() {
		all = append(all, m.Address)
	}
	slices.Sort(all)
	return all, nil
}

// lastDecided returns the time of the most recent decision to remove a member, among the removals
// that are still pending.
func lastDecided(img *store.Image) (at store.Time) {
	var leaving mutation.LeavingNodes
	img.System(applier.LeavingPath, &leaving)
	for _, l := range leaving.Nodes {
		at = max(at, l.At)
	}
	return at
}

// promoteHere turns a non-voter into a voter.
func (s *Server) promoteHere(ctx context.Context, by Caller, args cluster.MemberRef) (*cluster.PromoteAnswer, error) {
	p, err := s.node.Promote(ctx, args.Name, by.Actor)
	if err != nil {
		return nil, err
	}
	return &cluster.PromoteAnswer{
		Promoted: memberName(p.Member),
		Votes:    cluster.Votes{Voters: p.Voters, CanLose: p.CanLose},
		Changed:  p.Changed,
	}, nil
}

// setAutoremove configures the automatic removal of unreachable members, or returns the current
// setting if args.Set is nil.
func (s *Server) setAutoremove(ctx context.Context, by Caller, args cluster.AutoremoveRequest) (*cluster.AutoremoveAnswer, error) {
	if args.Set != nil {
		return onLeader(ctx, s, by, peerSetAutoremove, args)
	}

	if err := s.authorize(ctx, by.Actor, access.Status); err != nil {
		return nil, err
	}
	img, _, err := s.image(ctx, by.Actor, cluster.ReadOptions{})
	if err != nil {
		return nil, err
	}
	r := &cluster.AutoremoveAnswer{Index: img.Index}
	if a := autoremove(img); a != nil {
		r.Autoremove = *a
	}
	return r, nil
}

func (s *Server) setAutoremoveHere(ctx context.Context, by Caller, args cluster.AutoremoveRequest) (*cluster.AutoremoveAnswer, error) {
	if args.Set == nil {
		return nil, store.Errorf(store.CodeInvalid, "invalid request: the autoremove setting is missing")
	}
	index, err := s.node.SetAutoremove(ctx, mutation.Autoremove(*args.Set), (*mutation.Autoremove)(args.Seen), by.Actor)
	if err != nil {
		return nil, err
	}
	return &cluster.AutoremoveAnswer{Autoremove: *args.Set, Index: index}, nil
}

// leaveAnswerTimeout is how long a leaving node waits for the caller to read the response and close
// the connection.
const leaveAnswerTimeout = 5 * time.Second

// leaveRetryInterval is the delay between attempts to have a leader remove this node.
const leaveRetryInterval = 50 * time.Millisecond

// leave removes this node from the cluster and stops it.
func (s *Server) leave(ctx context.Context, by Caller, args cluster.LeaveRequest) (*cluster.RemoveAnswer, error) {
	if args.Node != "" && args.Node != s.node.Name() { // a host name may resolve to several nodes
		return nil, store.Errorf(store.CodeRefused,
			"the request to leave reached node %q instead of %q; nothing was changed", s.node.Name(), args.Node).
			WithHint("remove it by name: cpctl cluster remove %s", store.ShellWord(args.Node))
	}

	done := s.node.Departing()
	r, err := s.leaveCluster(ctx, by, args)
	if err != nil {
		done()
		return nil, err
	}

	go func() {
		loop.Sleep(by.Conn.Gone, leaveAnswerTimeout)
		s.node.Depart(by.String())
		done()
	}()

	return r, nil
}

// leaveCluster asks the leader to remove this node. It retries until ctx is done, because this node
// may be the leader and must then transfer leadership first.
func (s *Server) leaveCluster(ctx context.Context, by Caller, args cluster.LeaveRequest) (*cluster.RemoveAnswer, error) {
	ask := cluster.RemoveRequest{
		Name:      s.node.ID(),
		RequestID: args.RequestID,
		AgeUS:     args.AgeUS,
		NoTime:    args.NoTime,
		Left:      true,
	}
	began := time.Now()
	var unknown error // the error of the last attempt with an unknown outcome
	missing := handoverWithoutLeader
	for {
		if missing == handoverWithoutLeader {
			missing = s.handOverAuditLog(ctx, by, ask.Name)
		}
		ask.AgeUS = args.AgeUS + time.Since(began).Microseconds()
		r, err := s.removeMember(ctx, by, ask)
		ask.Again = true
		if err == nil {
			r.AuditLogMissing = missing
		}
		if errors.Is(err, store.ErrUnknown) {
			unknown = err
		} else if !errors.Is(err, store.ErrUnavailable) {
			return r, err
		}
		if !loop.Sleep(ctx, leaveRetryInterval) {
			return nil, cmp.Or(unknown, err)
		}
	}
}

// AskMove asks another member to report this node's new address to the leader.
func (s *Server) AskMove(ctx context.Context, m cluster.Member, args cluster.AdmitRequest) error {
	_, err := callPeer(ctx, s.peers, m, PeerJoin, nil, args)
	return err
}
